"""Checks that the test commands of an image made for Antithesis end with exit code 0. In such a
run, these commands are the workload.

An operation has the name of its command, and its completion the exit code, unless the command did
not begin or the run killed it. A pass needs a command that ended between the first fault and the
healing, and the last command of the run if there is one. In a run that is meant to have no faults,
any command of the load that ends will do.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from typing import Any, Final

from reprise.cluster.trace import LIMIT_LIFTED, Event, Fault, Stopped
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding, obstructed
from reprise.harness.checkers.run.rejoin import broken_at
from reprise.harness.checkers.signature import signed_fields
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.faults import healing_position
from reprise.harness.history.operation import NEMESIS, Operation

EXIT_CODE: Final = "exit_code"
TOO_SLOW: Final = "it did not end in time; raise final_timeout_s"
"""The error of a command that was killed although no fault was left."""

_OF_THE_LOAD: Final = ("parallel_driver_", "serial_driver_", "singleton_driver_", "anytime_")
_NO_FAULTS: Final = (
    "heal",
    "resume",
    "disk-heal",
    "clock-right",
    "dropped",
    "slice-messages",
    "cut-clients",
    LIMIT_LIFTED,
)
"""The last one cuts off this machine, where no command runs."""


class ExitCodes:
    """Reports each command that failed, unless the disk of its own node was broken on purpose."""

    name = "commands"
    traits = Traits(
        judges_part=True,
        ticks=(
            Tick(
                "test commands succeeded",
                "{commands_ended:command}, {commands_under_faults} under faults",
                counter="commands_ended",
            ),
        ),
    )

    def __init__(
        self, template: str, every: Collection[str], last: Collection[str], *, is_calm: bool = False
    ) -> None:
        """`every` command is given as ``template/name``; one of the names in `last` must end."""
        self._template, self._every, self._last = template, every, last
        self._is_calm = is_calm

    def check(self, run: Run) -> Verdict:
        """See `Checker`. The fact ``commands_ended`` has a count for every command."""
        done = [
            operation
            for operation in run.history
            if operation.process != NEMESIS and operation.type != "invoke"
        ]
        ended = [operation for operation in done if operation.value is not None]
        failed = [operation for operation in ended if operation.value[EXIT_CODE] != 0]
        wrong = [
            operation
            for operation in failed
            if operation.node not in broken_at(run.trace, operation.time_ns)
        ]
        fired_ns = next((event.at_ns for event in run.trace if _is_fault(event)), float("inf"))
        healing = healing_position(run.history)
        tested = sum(
            operation.type == "ok" and fired_ns < operation.time_ns and operation.index < healing
            for operation in ended
        )
        counts = Counter(f"{self._template}/{operation.f}" for operation in ended)
        facts = {
            "commands_ended": {path: counts[path] for path in self._every},
            "commands_under_faults": tested,
            "commands_without_end": len(done) - len(ended),
            "commands_excused": len(failed) - len(wrong),
        }
        slow = next((operation for operation in done if operation.error == TOO_SLOW), None)
        if slow and not wrong:
            return obstructed(self.name, facts, f"{slow.f} on {slow.node}: {TOO_SLOW}")
        idle = "" if run.is_cut_off else self._why_no_pass(done, tested)
        return concluded(
            self.name, facts, [self._finding(operation, run) for operation in wrong], idle=idle
        )

    def _why_no_pass(self, done: Collection[Operation], tested: int) -> str:
        if self._is_calm:
            if not any(
                operation.type == "ok" and operation.f.startswith(_OF_THE_LOAD)
                for operation in done
            ):
                return "no driver ended: the run needs a --time-limit that is longer than one takes"
        elif not tested:
            return (
                "no test command ended under faults: the run needs faults, "
                "and a --time-limit that is longer than a driver takes"
            )
        if self._last and not any(
            operation.f in self._last and operation.type == "ok" for operation in done
        ):
            return (
                f"the run lacks its last command ({', '.join(self._last)}): no driver ran, or a "
                "fault hit a container with commands; give that `x-reprise: {spare: true}`"
            )
        return ""

    def _finding(self, operation: Operation, run: Run) -> dict[str, Any]:
        what = f"{operation.f} on {operation.node} ended with {operation.error}"
        return finding(
            self.name,
            operation.f,
            what,
            node=operation.node,
            time_ns=operation.time_ns,
            operations=[operation.index],
            **signed_fields(operation.error, None, run.nodes),
        )


def _is_fault(event: Event) -> bool:
    if isinstance(event, Stopped):
        return event.cause in ("kill", "power")
    return isinstance(event, Fault) and event.action not in _NO_FAULTS


def never_ended(facts: Mapping[str, Any]) -> list[str]:
    """Return a sentence with the commands that ended in no run with these summed `facts`."""
    paths = [path for path, count in sorted(facts.get("commands_ended", {}).items()) if not count]
    return [f"test commands that never ran to their end: {', '.join(paths)}"] if paths else []
