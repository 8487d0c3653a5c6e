"""Checks that every fault which the scenario lists was injected, and has fired.

Such an *exact* fault waits for a time or an operation. If the run ends before that, or the fault
then hits nothing, a pass would mean nothing: the verdict is unknown. Other checkers judge what the
fault did.
"""

from collections.abc import Sequence

from reprise.cluster.crash_points import point_phrase
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.run.fired_faults import fired_faults
from reprise.harness.checkers.run.missed_faults import begun_faults, why_missed
from reprise.harness.checkers.traits import Traits
from reprise.harness.fault_names import fault_name, shown_word
from reprise.harness.history.operation import Operation
from reprise.harness.scenario import THERE, After, At, ExactFault, InOrder
from reprise.harness.triggers import Trigger, conditions_of


class ExactFaults:
    """Returns unknown if a fault of the scenario was never invoked, or, if they `must_strike`, had
    no effect.
    """

    name = "exact-faults"
    traits = Traits(promise="none")

    def __init__(self, faults: Sequence[ExactFault], *, must_strike: bool = False) -> None:
        self._faults = faults
        self._must_strike = must_strike

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the fact ``exact_faults`` counts the faults that were invoked."""
        left = begun_faults(run.history, fired_faults(run) if self._must_strike else ())
        invoked = 0
        reasons = []
        for number, fault in enumerate(self._faults):
            found = next((each for each in left if _is_invocation_of(fault, each.invocation)), None)
            if found is None:
                reasons.append(_missing_fault_text(fault))
                continue
            left.remove(found)
            invoked += 1
            if self._must_strike and (why := why_missed(found, run)):
                reasons.append(f"faults[{number}], {_fault_text(fault)}, never fired: {why}")
        return Verdict(
            valid="unknown" if reasons else True,
            facts={"exact_faults": invoked},
            evidence=[finding(self.name, "stimulus", reason) for reason in reasons],
        )


def _is_invocation_of(fault: ExactFault, invocation: Operation) -> bool:
    """Return whether an invocation belongs to `fault`; the node that ``there`` stands for is only
    known during the run.
    """
    f, value = invocation.f, invocation.value
    wanted = {"targets": fault.targets, **fault.value}
    if f != fault.f or not isinstance(value, dict) or THERE not in fault.targets:
        return (f, value) == (fault.f, wanted)
    targets = value.get("targets", [])
    return (
        {**value, "targets": fault.targets} == wanted
        and len(targets) == len(fault.targets)
        and all(
            word in (THERE, target) for word, target in zip(fault.targets, targets, strict=True)
        )
    )


def _fault_text(fault: ExactFault) -> str:
    """Return a fault as its user wrote it: ``'kill' of n1``."""
    text = repr(fault_name(fault.f)) + (f" of {', '.join(fault.targets)}" if fault.targets else "")
    if point := fault.value.get("point"):
        text += f" with the action {fault.value.get('action', 'kill')} at {point_phrase(point)}"
    return text


def _missing_fault_text(fault: ExactFault) -> str:
    when = fault.when
    if isinstance(when, At):
        awaited = f"{when.time_s:g} s"
    elif isinstance(when, After):
        awaited = f"{shown_word(when.f, 'operation')} ({when.type}) number {when.nth}"
    elif isinstance(when, InOrder):
        awaited = (
            f"{when.invoked} operations invoked, {when.completed} completed, "
            f"{when.begun} faults begun, {when.done} done"
        )
    else:
        awaited = _trigger_text(when)
    return f"the run ended before the fault {fault_name(fault.f)!r}, which waited for {awaited}"


def _trigger_text(trigger: Trigger) -> str:
    """Return a trigger as text: ``point snap.renamed number 2 on follower, after leader-changed
    number 1``.
    """
    conditions = map(str, conditions_of(trigger).values())
    text = " ".join(
        [trigger.event, *(map(fault_name, conditions) if trigger.event == "fault" else conditions)]
    )
    text += f" number {trigger.nth}" + (f" on {trigger.on}" if trigger.on else "")
    return text if trigger.after is None else f"{text}, after {_trigger_text(trigger.after)}"
