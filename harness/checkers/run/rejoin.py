"""Checks that every node serves again after the faults, and the others while one is down.

A cluster serves without one of its nodes, so a node that never comes back costs no client anything
and other checkers miss it. A node may refuse to serve while its disk fails, after its files were
damaged, and with an older version of its program.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import takewhile
from math import inf
from typing import Any

from reprise.cluster.trace import Event, Fault, Repaired, Started, Stopped
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.disk_faults import DISK_HEALED, is_disk_fault, is_file_damage
from reprise.harness.checkers.evidence import capped, finding
from reprise.harness.checkers.exits import ExitSigner, exit_that_keeps_down
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.signature import error_and_location
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.log_gist import gist

CANNOT_START = "it fails at every start"
"""The reason for a node that the run stopped waiting for before the limit."""
REPAIRS = "nodes_repaired"
"""The fact that counts the calls of the hook ``repair`` that succeeded."""
REPAIR_CURES = "repair-cures"
"""The rule that a refusal to start ends with its repair."""

_SECOND_NS = 1_000_000_000
_REFUSED = {
    "node": ("{} served no client", "a node serves no client"),
    "key": ("the key {} took no write", "a key takes no write"),
    "writes": ("no node took a write", "no node takes a write"),
    "operation": ("no {} succeeded", "no {} succeeds"),
    "jobs": ("no job took effect", "no job takes effect"),
}
"""What an episode saw refused -> the text of the finding, and the message of its signature."""


def broken_at(trace: Sequence[Event], time_ns: float = inf) -> set[str]:
    """Return the nodes that may misbehave at `time_ns`, by default in the end, because their disks
    were made to fail or their files were damaged.

    A disk that failed excuses its node until that starts with the healed disk.
    """
    broken: set[str] = set()
    failing: set[str] = set()
    before = [*takewhile(lambda event: event.at_ns <= time_ns, trace)]
    for event in before:
        if isinstance(event, Started) and event.node not in failing:
            broken.discard(event.node)
        elif isinstance(event, Fault) and is_disk_fault(event):
            broken.add(event.node)
            failing.add(event.node)
        elif isinstance(event, Fault) and event.action == DISK_HEALED:
            failing.discard(event.node)
    return broken | damaged_nodes(before)


def damaged_nodes(trace: Sequence[Event]) -> set[str]:
    """Return the nodes whose files were damaged, which nothing heals."""
    return {event.node for event in trace if isinstance(event, Fault) and is_file_damage(event)}


class Rejoin:
    """Reports nodes that do not serve again within `limit_ns`."""

    name = "rejoin"
    traits = Traits(promise="recovery", judges_part=True, scope="the run")

    def __init__(self, limit_ns: int) -> None:
        self._limit_s = limit_ns / _SECOND_NS

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the fact ``disk_crashes`` counts the crashes at operations on a disk."""
        # The nemesis does one thing at a time, so every second operation is a completion.
        done = [operation for operation in run.history if operation.process == NEMESIS][1::2]
        is_downgraded = any(operation.f == "downgrade" for operation in done)
        evidence = [
            finding(
                self.name, "cluster-recovers", what, node=node, time_ns=operation.time_ns, **more
            )
            for operation, node, what, more in self._problems(done, run)
            if not is_downgraded and node not in broken_at(run.trace, operation.time_ns)
        ]
        crashes = sum(len(_table(operation, "struck")) for operation in done)
        facts = {"disk_crashes": crashes}
        if repairs := [*self._repairs(run)]:
            facts[REPAIRS] = sum(
                isinstance(event, Repaired) and not event.error for event in run.trace
            )
            evidence += capped(repairs)
            if not is_downgraded:
                evidence += self._uncured(done, run)
        return Verdict(valid=not evidence, facts=facts, evidence=evidence)

    def _repairs(self, run: Run) -> Iterator[dict[str, Any]]:
        """Yield a finding for each repair. Where programs may exit, no other tells of its cause."""
        repairs = [event for event in run.trace if isinstance(event, Repaired)]
        errors = {(repair.node, repair.incarnation): repair.error for repair in repairs}
        signer = ExitSigner(run.trace, run.nodes)
        for event in run.trace:
            if isinstance(event, Stopped) and (event.node, event.incarnation) in errors:
                what = f"{event.node} needed a repair: {gist(event.message)}"
                if error := errors[event.node, event.incarnation]:
                    what = f"the repair of {event.node} failed: {error}"
                yield finding(self.name, "cluster-recovers", what, event, **signer.fields(event))

    def _uncured(self, done: Sequence[Operation], run: Run) -> Iterator[dict[str, Any]]:
        """Yield a finding for each node that stays down for the refusal that was last repaired.

        The accepted refusal is the one that the repair cures, so this one has another reason.
        """
        signer = ExitSigner(run.trace, run.nodes)
        exits = {
            (event.node, event.incarnation): event
            for event in run.trace
            if isinstance(event, Stopped)
        }
        last_repairs = {event.node: event for event in run.trace if isinstance(event, Repaired)}
        for wait in [operation for operation in done if operation.f == CATCH_UP][-1:]:
            for node in _table(wait, "behind"):
                repair = last_repairs.get(node)
                ending = exit_that_keeps_down(run.trace, node, wait.time_ns)
                if not (repair and ending) or repair.error or node in broken_at(run.trace):
                    continue
                before, now = signer.fields(exits[node, repair.incarnation]), signer.fields(ending)
                is_same = error_and_location(before) == error_and_location(now)
                if is_same and ending.incarnation > repair.incarnation:
                    what = f"the repair did not help, and {node} stays down: {gist(ending.message)}"
                    yield finding(self.name, REPAIR_CURES, what, ending, stays_down=True, **now)

    def _problems(
        self, done: Sequence[Operation], run: Run
    ) -> Iterator[tuple[Operation, str, str, dict[str, Any]]]:
        """Yield what is wrong after each fault, with the node and further fields of the finding.

        A node that stays down is reported once.
        """
        waits = [_table(operation, "behind") for operation in done if operation.f == CATCH_UP]
        down_in_the_end = waits[-1] if waits else {}
        down: set[str] = set()
        signer = ExitSigner(run.trace, run.nodes)
        for operation in done:
            crashed = _table(operation, "struck")
            for node, where in crashed.items():
                if operation.value.get("others_served") is False:
                    what = f"no other node served while {node} was down {_after(operation, where)}"
                    yield operation, node, what, {"message": "no other node serves"}
            yield from self._refusals(operation)
            waiting = _table(operation, "behind" if operation.f == CATCH_UP else "not_ready")
            for node, reason in waiting.items():
                if node not in down:
                    after = _after(operation, crashed.get(node, ""))
                    limit = "" if reason == CANNOT_START else f" within {self._limit_s:.0f} s"
                    what = f"{node} does not serve again{limit} {after}: {reason}"
                    ending = exit_that_keeps_down(run.trace, node, operation.time_ns)
                    own = signer.fields(ending) if ending else {"message": "a node is not ready"}
                    more = {**own, "stays_down": node in down_in_the_end}
                    yield operation, node, what, more
            down |= {*waiting}

    def _refusals(self, episode: Operation) -> Iterator[tuple[Operation, str, str, dict[str, Any]]]:
        """Yield what clients were refused after an episode, see `nemesis.episodes.refusals`."""
        refused = episode.value.get("refused", ()) if episode.f == "episode" else ()
        for kind, name, error in refused:
            phrase, message = _REFUSED[kind]
            what = (
                f"{phrase.format(name)} for {self._limit_s:.0f} s, with no fault in force; "
                f"the last error: {error}"
            )
            more = {"message": message.format(name), "stays_down": True}
            yield episode, name if kind == "node" else "", what, more


def _after(operation: Operation, where: str) -> str:
    """Return the fault that `operation` completes, at the operation `where` on a disk if there was
    one.
    """
    if not where:
        return "after the last fault"
    if "steps" in operation.value:  # an episode crashes in many ways, before a step or after it
        return f"after a crash at the {where}"
    crash = "power loss" if operation.value.get("power") else "kill"
    return (
        f"after a {crash} {'that followed' if operation.value.get('after') else 'before'} the "
        f"{where}"
    )


def _table(operation: Operation, name: str) -> Mapping[str, Any]:
    """Return a table in the value of a completion; empty if it has none."""
    value = operation.value
    found = value.get(name) if isinstance(value, dict) else None
    return found if isinstance(found, dict) else {}
