"""Helpers with which all checkers build their findings (reported violations) and verdicts.

`finding` builds a finding, whose fields `harness.checkers.finding` describes. `LastCrash` adds how
its node had last crashed, and `capped` limits their number. `untested` and `obstructed` return the
verdict unknown for a run that has proved nothing.
"""

from collections.abc import Sequence
from typing import Any

from reprise.cluster.crash_points import point_phrase
from reprise.cluster.old_disks import OLD_DISK, WIPED_DISK
from reprise.cluster.trace import Applied, Event, Fault, HitPoint, Started, Stopped
from reprise.harness.checkers.checker import Verdict
from reprise.harness.checkers.finding import STIMULUS, Finding
from reprise.harness.checkers.invariant_names import CODES, writer_name
from reprise.harness.checkers.signature import cause_in
from reprise.harness.history.shown import short_lines

EVIDENCE_MAX = 100
"""Findings kept by one checker. A broken run can have thousands, and the first ones show
the cause.
"""


_CRASH_TEXTS = {"kill": "a kill", "power": "a power loss", "error": "a failure", "stall": "a pause"}
_LATER_THAN_A_CRASH = {
    "clean-stop": "a clean stop",
    OLD_DISK: "a start on an old disk",
    WIPED_DISK: "a start on a wiped disk",
}
"""These explain the next start better than the crash before them."""
_FATAL_ACTIONS = ("kill", "power")
_EXTERNAL_CAUSES = (*_FATAL_ACTIONS, "error")
"""Causes of an exit that come from outside the node, unlike a halt or a clean stop."""


_EXPLAINS_NS = 1_000_000_000
"""How long after a restart the crash before it is mentioned; what goes wrong later has other
causes.
"""


class LastCrash:
    """Remembers the last crash of every node: its crash point, or the cause if there was none.

    Pass all starts, exits and crash points to `observe` in trace order. If a crash point ended the
    process, the name of the point is kept.
    """

    def __init__(self) -> None:
        self._point: dict[str, str] = {}
        self._texts: dict[str, str] = {}
        self._crashed_incarnation: dict[str, int] = {}
        self._started_ns: dict[str, int] = {}

    def observe(self, event: Event) -> None:
        """Update the last crash of the node if `event` is a crash point or an exit."""
        node = event.node
        if type(event) is Started:
            self._started_ns[node] = event.at_ns
        elif type(event) is HitPoint:
            self._point[node] = event.point
            self._texts[node] = (
                f", after {_CRASH_TEXTS[event.action]} at {point_phrase(event.point)}"
            )
            if event.action in _FATAL_ACTIONS:
                self._crashed_incarnation[node] = event.incarnation
        elif type(event) is Fault and event.action in _LATER_THAN_A_CRASH:
            self._texts[node] = f", after {_LATER_THAN_A_CRASH[event.action]}"
        elif (
            type(event) is Stopped
            and event.cause in _EXTERNAL_CAUSES
            and self._crashed_incarnation.get(node) != event.incarnation
        ):
            self._point[node] = event.cause
            self._texts[node] = f", after {_CRASH_TEXTS[event.cause]}"

    def of(self, node: str) -> str:
        """Return the crash point or cause of the last crash of `node`, or ``""`` if it never
        crashed.
        """
        return self._point.get(node, "")

    def words(self, node: str, event: Event | None = None) -> str:
        """Return the last crash of `node` as the end of a sentence about `event`; ``""`` if the
        node had run for long since.
        """
        if (
            event is not None
            and event.at_ns - self._started_ns.get(node, event.at_ns) > _EXPLAINS_NS
        ):
            return ""
        return self._texts.get(node, "")


def prioritise_findings(evidence: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return at most `EVIDENCE_MAX` findings. Those of nodes that had crashed come first, because
    they say most.
    """
    return capped(sorted(evidence, key=lambda found: not found.get("crash_point")))


def capped(evidence: Sequence[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return at most `EVIDENCE_MAX` findings, in their order. The first with each signature is
    among them, so that a frequent cause hides no rare one. The later half is spread over the rest,
    so that the many findings after one fault do not hide all after another.
    """
    if len(evidence) <= EVIDENCE_MAX:
        return [*evidence]
    positions = range(len(evidence))
    firsts = {cause_in(evidence[position]).signature: position for position in reversed(positions)}
    half = EVIDENCE_MAX // 2
    spread = [positions[-1 - step * (len(positions) - half) // half] for step in range(half)]
    kept = [*dict.fromkeys([*sorted(firsts.values()), *positions[:half], *spread])][:EVIDENCE_MAX]
    return [evidence[position] for position in sorted(kept)]


def finding(
    checker: str, invariant: str, what: str, event: Event | None = None, **fields: Any
) -> dict[str, Any]:
    """Return a finding of the checker named `checker`, with the description `what`.

    `invariant` names the broken rule, and is part of the signature. A user's finding that names no
    invariant is identified by its text, without the numbers. In a user's `fields`, a value that
    JSON cannot hold becomes a string, and a `time_ns` of the wrong type is kept as `given_time_ns`.
    The node, group, index, epochs and time come from `event`, where it has them.

    An `invariant` that has a code is stored by that (`harness.checkers.invariant_names`).
    """
    code = CODES.get(invariant, invariant)
    found = Finding(checker=checker, invariant=code, what=short_lines(what))
    if event is not None:
        found["event"] = type(event).__struct_config__.tag
        found["node"] = event.node
        found["group"] = event.group
        found["time_ns"] = event.at_ns
        index = getattr(event, "index", None)
        if index is not None:
            found["index"] = index
        if type(event) is Applied and event.epoch_entry >= 0:
            found["epoch_entry"] = event.epoch_entry
            found["epoch_row"] = event.epoch_row
            found["row"] = f"{writer_name(event.full_node_id)} under key {event.dek_id}"
    found.update(fields)
    return found


def untested(checker: str, facts: dict[str, Any], what: str) -> Verdict:
    """Return the verdict unknown, for a run in which nothing could go wrong; `what` says why."""
    return Verdict(valid="unknown", facts=facts, evidence=[finding(checker, STIMULUS, what)])


def obstructed(checker: str, facts: dict[str, Any], what: str) -> Verdict:
    """Return the verdict unknown, for a run that the program or its client kept from proving
    anything; `what` says how. No search passes with such a run.
    """
    found = finding(checker, STIMULUS, what, blocks_pass=True)
    return Verdict(valid="unknown", facts=facts, evidence=[found])


def concluded(
    checker: str, facts: dict[str, Any], evidence: list[dict[str, Any]], *, idle: str
) -> Verdict:
    """Return invalid if there is evidence; else `untested` if `idle` gives a reason; else valid."""
    if evidence:
        return Verdict(valid=False, facts=facts, evidence=capped(evidence))
    return untested(checker, facts, idle) if idle else Verdict(valid=True, facts=facts)
