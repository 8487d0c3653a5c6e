"""Checks wall clocks that the nemesis ``realtime`` changed: whether nodes saw a jump, and whether
timestamps still increased.

The nemesis reads the clocks of the nodes before and after each change; its completions hold the
readings. A clock *jumped* if between two readings it moved 0.1 s more or less than the time that
passed. Without any jump the fault did not reach the nodes and the verdict is unknown, unless the
fault was only one of several that took turns. Within one incarnation timestamps must increase,
whatever the wall clock does.

The nodes of a system report neither clocks nor timestamps. There the trace must show that the world
set a clock wrong.
"""

from collections.abc import Iterator
from typing import Any

from reprise.cluster.trace import Fault
from reprise.harness.checkers.checker import Run, Valid, Verdict
from reprise.harness.checkers.evidence import EVIDENCE_MAX, finding
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import NEMESIS

_JUMP_NS = 100_000_000


class WallClocks:
    """Checks the clock readings of a run. With `jump_needed`, a run without a clock jump is
    unknown.

    `readable` says whether the nodes report their clocks.
    """

    name = "clocks"
    traits = Traits(promise="none")

    def __init__(self, *, jump_needed: bool = True, readable: bool = True) -> None:
        self._jump_needed = jump_needed
        self._readable = readable

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``clock_readings``, ``clock_jumps``, ``clock_steps_back``,
        ``stamps_back``.
        """
        facts = dict.fromkeys(
            ("clock_readings", "clock_jumps", "clock_steps_back", "stamps_back"), 0
        )
        latest: dict[str, dict[str, Any]] = {}
        evidence: list[dict[str, Any]] = []
        for reading in _readings(run):
            facts["clock_readings"] += 1
            node = reading["node"]
            before = latest.get(node)
            latest[node] = reading
            if before is None:
                continue
            moved_ns = reading["wall_ns"] - before["wall_ns"]
            facts["clock_jumps"] += abs(moved_ns - (reading["at_ns"] - before["at_ns"])) > _JUMP_NS
            facts["clock_steps_back"] += moved_ns < 0
            if (
                reading["incarnation"] == before["incarnation"]
                and reading["stamp_ns"] <= before["stamp_ns"]
            ):
                facts["stamps_back"] += 1
                what = f"{node} gave the timestamp {reading['stamp_ns']} after {before['stamp_ns']}"
                evidence.append(
                    finding(self.name, "timestamps", what, node=node, time_ns=reading["at_ns"])
                )
        if not self._readable:
            facts["clock_jumps"] = sum(
                isinstance(event, Fault) and event.action == "clock-set" for event in run.trace
            )
        valid: Valid = not evidence
        if valid and self._jump_needed and not facts["clock_jumps"]:
            valid = "unknown"
            evidence.append(finding(self.name, "stimulus", "no node saw its wall clock jump"))
        return Verdict(valid=valid, facts=facts, evidence=evidence[:EVIDENCE_MAX])


def _readings(run: Run) -> Iterator[dict[str, Any]]:
    """Yield every clock reading in the order in which the nodes were read."""
    for operation in run.history:
        if operation.process == NEMESIS and isinstance(operation.value, dict):
            yield from operation.value.get("readings", ())
