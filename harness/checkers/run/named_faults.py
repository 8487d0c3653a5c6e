"""Checks that every nemesis that the user named has made a fault.

A pass after `--nemesis kill,partition` says that the system survives both. If one of them never
made a fault, the verdict is unknown and names it. The same holds if its faults cannot have an
effect on this system. A fault that had none by chance is only left out of the count.
"""

from collections.abc import Collection, Mapping

from reprise.cluster.trace import HitPoint
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.run.crash_facts import KINDS_OF_FAULT
from reprise.harness.checkers.run.fault_effects import effects_of, may_use_disk, without_effect
from reprise.harness.checkers.traits import Traits
from reprise.harness.fault_names import shown_word
from reprise.harness.history.operation import NEMESIS, Operation

_CRASH_POINT = "crash-point"


class NamedFaults:
    """Returns unknown if a named nemesis made no fault. `faults` maps each to its operations."""

    name = "named-faults"
    traits = Traits(promise="none")

    def __init__(self, faults: Mapping[str, Collection[str]], *, only_counts: bool = False) -> None:
        """It `only_counts` if a search has named them, and demands them of its runs together."""
        self._faults, self._only_counts = faults, only_counts

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the fact ``named_faults`` counts the faults of each nemesis."""
        # The nemesis does one thing at a time, so every second operation is a completion.
        done = [operation for operation in run.history if operation.process == NEMESIS][1::2]
        injected = [operation.f for operation in done if _hit(operation)]
        if any(isinstance(event, HitPoint) for event in run.trace):
            injected.append(_CRASH_POINT)
        counts = {
            name: sum(f in operations for f in injected)
            for name, operations in self._faults.items()
        }
        served = any(
            operation.type == "ok" and operation.process != NEMESIS for operation in run.history
        )
        why = (
            "a longer run gives it time"
            if served
            else "it waits for an operation that succeeds, and none did: see the logs of the nodes"
        )
        shown = {name: shown_word(name, "nemesis") for name in counts}
        evidence = [
            finding(
                self.name,
                "stimulus",
                f"the nemesis {shown[name]!r} was asked for and never fired; {why}",
            )
            for name, count in counts.items()
            if not count
        ]
        idle = without_effect(run)
        for name in self._faults:
            if missed := sum(idle[action] for action in KINDS_OF_FAULT.get(name, ())):
                counts[name] = max(0, counts[name] - missed)
                if not counts[name] and (why := _why_in_vain(name, run)):
                    what = f"the nemesis {shown[name]!r} was asked for and had no effect: {why}"
                    evidence.append(finding(self.name, "stimulus", what))
        evidence = [] if self._only_counts else evidence
        return Verdict(
            valid="unknown" if evidence else True, facts={"named_faults": counts}, evidence=evidence
        )


def _why_in_vain(name: str, run: Run) -> str:
    """Return why no fault of a nemesis could have had an effect; ``""`` if another one might."""
    effects = effects_of(run).values()
    if name == "partition" and all(effect.peers == [] for effect in effects):
        return "the nodes never talk over the network; let them use node.address, or leave it out"
    if name == "disk" and effects and not any(map(may_use_disk, effects)):
        return "no node writes its data to its disk; let them use node.data, or leave it out"
    return ""


def _hit(operation: Operation) -> bool:
    """Return whether this completion is that of a fault that reached a node or a link."""
    value = operation.value
    if operation.error or not isinstance(value, dict):
        return False
    return operation.f != _CRASH_POINT and value.get("nodes") != []
