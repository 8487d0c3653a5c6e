"""Checks that no node is in a restart loop: failing to start three times in a row at the same
entry.

A start fails if the node halts or exits with an error before it applied anything new, that is, at
the same entry as the previous start. A halt that an injected fault caused may repeat; so may one
that the scenario expects (option ``expect_halt``), unless the node has other Raft groups to serve.
"""

from typing import Any

from reprise.cluster.trace import Event, Fault, Halted, HitPoint, Started, Stopped
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.disk_faults import is_disk_fault
from reprise.harness.checkers.evidence import LastCrash, finding
from reprise.harness.checkers.reference.registry.reference_model import HALT_KINDS
from reprise.harness.checkers.trace_views import rare_events
from reprise.harness.checkers.traits import Traits

FAILING_STARTS_MAX = 2
"""Consecutive failing starts at one entry that are not yet a loop."""


class _FailingStarts:
    """Consecutive failing starts of one node."""

    __slots__ = ("at", "count", "excused", "halted", "reported", "starts")

    def __init__(self) -> None:
        self.starts = 0
        self.count = 0
        self.at: tuple[int, int] | None = None
        self.halted: Halted | None = None
        self.excused = False
        self.reported = False


class RestartLoop:
    """Reports nodes that keep failing to start at the same entry."""

    name = "restart loop"
    traits = Traits(promise="recovery")
    needs_trace = True

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``starts``, ``failing_starts_in_a_row``; reads option
        ``expect_halt``.
        """
        loops = {node: _FailingStarts() for node in run.nodes}
        crashes = LastCrash()
        evidence: list[dict[str, Any]] = []
        longest = 0
        expected_halt = (
            run.options.get("expect_halt") if run.options.get("groups", 1) == 1 else None
        )
        for event in rare_events(run.trace):
            loop = loops.get(event.node)
            if loop is None:
                continue
            crashes.observe(event)
            if isinstance(event, Started):
                loop.starts += event.group == 0
            elif isinstance(event, HitPoint):
                loop.excused |= event.action == "error"
            elif isinstance(event, Fault):
                loop.excused |= is_disk_fault(event)
            elif isinstance(event, Halted):
                loop.halted = event
                loop.excused |= HALT_KINDS.get(event.error_class, "") == expected_halt
            elif isinstance(event, Stopped):
                self._count_exit(loop, event)
                longest = max(longest, loop.count)
                if loop.count > FAILING_STARTS_MAX and not (loop.excused or loop.reported):
                    loop.reported = True
                    evidence.append(self._finding(loop, event, crashes))
        starts = sum(loop.starts for loop in loops.values())
        facts = {"starts": starts, "failing_starts_in_a_row": longest}
        if evidence:
            return Verdict(valid=False, facts=facts, evidence=evidence)
        if not starts:
            evidence = [finding(self.name, "stimulus", "no node started")]
            return Verdict(valid="unknown", facts=facts, evidence=evidence)
        return Verdict(valid=True, facts=facts)

    def _count_exit(self, loop: _FailingStarts, event: Stopped) -> None:
        """Count the exit: at the same entry as the previous one, or not."""
        halted = loop.halted
        loop.halted = None
        if event.cause not in ("halt", "error"):
            loop.count, loop.at = 0, None
            return
        at = (halted.group, halted.index) if halted is not None else (0, 0)
        loop.count = loop.count + 1 if at == loop.at else 1
        loop.at = at

    def _finding(self, loop: _FailingStarts, event: Event, crashes: LastCrash) -> dict[str, Any]:
        group, index = loop.at or (0, 0)
        where = f"at entry {index}" if index else "before it applied anything"
        what = f"{event.node} failed {loop.count} times in a row {where}{crashes.words(event.node)}"
        return finding(
            self.name,
            "no-restart-loop",
            what,
            event,
            group=group,
            index=index,
            crash_point=crashes.of(event.node),
        )
