"""Checks that a node which the nemesis starts on an older copy of its disk, or on a wiped one, does
what its system declares: refuse to run, or catch up.

A node that must refuse has to exit, with the declared message. One that must catch up is judged by
the other checkers like any node, so it is only counted here.
"""

import re
from collections import Counter
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from reprise.cluster.old_disks import MUST_CATCH_UP, MUST_REFUSE, OLD_DISK, WIPED_DISK
from reprise.cluster.trace import Fault, Started, Stopped
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.disk_faults import DISK_HEALED
from reprise.harness.checkers.evidence import concluded, finding, obstructed
from reprise.harness.checkers.trace_views import rare_events
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.writes import may_have_written
from reprise.harness.log_gist import gist


class WrongDiskKind(NamedTuple):
    """A disk that a node should not have: how it is called, how it comes about, the `action` in the
    trace, and the names of the `rule` and of the attribute with the `message` of a refusal.
    """

    adjective: str
    fault: str
    action: str
    step: str
    rule: str
    message: str
    in_full: str

    def fact(self, what: str) -> str:
        """Return the name of the fact that counts `what` on such disks."""
        return f"{what}_on_{self.adjective}_disks"


OLD: Final = WrongDiskKind(
    adjective="old",
    fault="rollback",
    action=OLD_DISK,
    step="roll-back",
    rule="rollback-is-refused",
    message="old_disk_message",
    in_full="an older copy of its disk",
)
WIPED: Final = WrongDiskKind(
    adjective="wiped",
    fault="wipe",
    action=WIPED_DISK,
    step="wipe",
    rule="wipe-is-refused",
    message="wiped_disk_message",
    in_full="a wiped disk",
)
_OLD_ENDINGS: Final = OLD.fact("endings")
_WITHOUT_A_DEMAND: Final = (
    Tick(
        "rollbacks halted the node (needs on_old_disk)",
        "{rollbacks_demanded}",
        counter="rollbacks_demanded",
    ),
    Tick(
        "a node ended on its old files",
        f"{{{_OLD_ENDINGS}}}",
        is_optional=True,
        doubts=(f"{{{_OLD_ENDINGS}:time}}: {{{_OLD_ENDINGS}:*}}",),
        counter=_OLD_ENDINGS,
    ),
)
_SECOND_NS: Final = 1_000_000_000
_FAULT_SIGNALS: Final = {4: "SIGILL", 7: "SIGBUS", 8: "SIGFPE", 11: "SIGSEGV"}
"""No program ends so on purpose. An abort may be a refusal."""
_CAUGHT_SIGSEGV: Final = re.compile("SIGSEGV|[Ss]egmentation (fault|violation)|nil pointer deref")
_SIGNALLED: Final = 128


class _Start(NamedTuple):
    """The first start on such a disk, for how long that went on, and the node's own `ending`."""

    started: Started
    duration_ns: int
    ending: Stopped | None


def _ticks(disk: WrongDiskKind, demand: str) -> tuple[Tick, ...]:
    starts, endings = disk.fact("starts"), disk.fact("endings")
    if demand == MUST_CATCH_UP:
        article = "an" if disk is OLD else "a"
        label = f"nodes came back from {article} {disk.adjective} disk"
        return (Tick(label, f"{{{starts}:{disk.fault}}}", counter=starts),)
    halted = Tick(
        f"{disk.fault}s halted the node",
        f"{{{disk.fault}s_refused}} of {{{starts}}}",
        doubts=(f'it ended with "{{{endings}:*}}"; set {disk.message} if that is right',),
        counter=f"{disk.fault}s_refused",
    )
    return (halted,) if demand else _WITHOUT_A_DEMAND


class Rollbacks:
    """Judges each start of a node on an old or wiped disk.

    `demand` and `message` are `System.on_old_disk` and `System.old_disk_message`, or the same
    for another `disk`.
    """

    def __init__(self, demand: str, message: str, limit_ns: int, disk: WrongDiskKind = OLD) -> None:
        self._demand, self._message, self._limit_ns, self._disk = demand, message, limit_ns, disk
        self.name = f"{disk.fault}s"
        self.traits = Traits(
            promise="nodes",
            judges_part=True,
            scope="the run",
            is_main=True,
            rests_on_data=demand == MUST_CATCH_UP,
            ticks=_ticks(disk, demand),
        )

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the facts of its ticks."""
        disk = self._disk
        starts = [*_starts(run, disk.action if self._demand else "disk-stale")]
        facts: dict[str, Any] = {disk.fact("starts"): len(starts)}
        if messages := [start.ending.message for start in starts if start.ending]:
            facts[f"{self.name}_refused"] = len(messages)
            facts[f"refusals_of_{self.name}"] = [*dict.fromkeys(messages)]
        if messages and not self._message:
            endings = (_exit_message(start.ending) for start in starts if start.ending)
            facts[disk.fact("endings")] = dict(Counter(endings))
        if self._demand != MUST_REFUSE:
            return Verdict(valid=True, facts=facts)
        writes = {start.started: _writes_after(start, run) for start in starts}
        facts[disk.fact("writes")] = sum(writes.values())
        evidence = [found for start in starts if (found := self._finding(start))]
        if any(writes.values()) and not evidence:
            started = max(writes, key=writes.__getitem__)
            return obstructed(self.name, facts, self._served(started.node, writes[started]))
        idle = [
            f"{start.started.node} ran on its {disk.adjective} disk for less than the recovery "
            f"timeout, so it might still have refused; use the step {disk.step}, which waits"
            for start in starts
            if not start.ending
        ]
        return concluded(self.name, facts, evidence, idle="".join(idle[:1]))

    def _served(self, node: str, writes: int) -> str:
        """Clients cannot see whether a node has used its disk, or has only passed a write on."""
        return (
            f"{node} must refuse {self._disk.in_full}, but first acknowledged {writes:,} "
            f"{'write' if writes == 1 else 'writes'} on it; let it serve no client until it has "
            "checked its disk"
        )

    def _finding(self, start: _Start) -> dict[str, Any] | None:
        node, ending, rule = start.started.node, start.ending, self._disk.rule
        its_disk = f"its {self._disk.adjective} disk"
        if ending and not re.search(self._message, ending.message):
            what = f"{node} ended on {its_disk} without {self._message!r}: {gist(ending.message)}"
            return finding(self.name, rule, what, ending, message="it ends with other words")
        if ending and not self._message and (signal := _fault_signal(ending)):
            what = (
                f"{node} must refuse {its_disk}, but crashed with {signal}: {_exit_message(ending)}"
            )
            return finding(self.name, rule, what, ending, message="it crashes")
        if not ending and start.duration_ns >= self._limit_ns:
            what = (
                f"{node} must refuse {self._disk.in_full}, but still ran "
                f"{self._limit_ns / _SECOND_NS:.0f} s after its start on one"
            )
            return finding(self.name, rule, what, start.started, message="it goes on")
        return None


def _exit_message(ending: Stopped) -> str:
    return ending.message or f"exit code {ending.exit_code}"


def _fault_signal(ending: Stopped) -> str:
    """A shell reports a signal in its exit code, and the runtimes of Go and Java as text."""
    code = ending.exit_code
    caught = "SIGSEGV" if _CAUGHT_SIGSEGV.search(ending.message) else ""
    return _FAULT_SIGNALS.get(-code if code < 0 else code - _SIGNALLED, caught)


def _writes_after(start: _Start, run: Run) -> int:
    node, began_ns = start.started.node, start.started.at_ns
    return sum(
        may_have_written(operation)
        for operation in run.history
        if operation.node == node and 0 < operation.time_ns - began_ns <= start.duration_ns
    )


def _starts(run: Run, action: str) -> Iterator[_Start]:
    is_old: set[str] = set()
    running: dict[str, Started] = {}
    for event in rare_events(run.trace):
        node = event.node
        if isinstance(event, Fault) and event.action == action:
            is_old.add(node)
        elif isinstance(event, Started) and node in is_old:
            is_old.remove(node)
            running[node] = event
        elif node in running and (isinstance(event, Stopped) or _is_healing(event)):
            started = running.pop(node)
            ending = event if isinstance(event, Stopped) and event.cause == "error" else None
            yield _Start(started, event.at_ns - started.at_ns, ending)
    # While the run goes on, a node may still be within its grace.
    end_ns = run.history[-1].time_ns if run.history and not run.is_cut_off else 0
    yield from (_Start(started, end_ns - started.at_ns, None) for started in running.values())


def _is_healing(event: object) -> bool:
    return isinstance(event, Fault) and event.action == DISK_HEALED
