"""Checks that every exact fault of the scenario was injected.

An exact fault waits for a time or an operation. If the run ends before that, nothing was broken and
a pass would mean nothing: the verdict is unknown. Other checkers judge what the fault did.
"""

from collections.abc import Sequence

from harness.checkers.checker import Run, Verdict
from harness.checkers.evidence import finding
from harness.checkers.traits import Traits
from harness.fault_names import fault_name, shown_word
from harness.history.operation import NEMESIS, Operation
from harness.scenario import THERE, After, At, FaultEntry, InOrder
from harness.triggers import Trigger, conditions_of


class ExactFaults:
    """Returns unknown if a fault of the scenario was never invoked."""

    name = "exact-faults"
    traits = Traits(promise="none")

    def __init__(self, faults: Sequence[FaultEntry]) -> None:
        self._faults = faults

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the fact ``exact_faults`` counts the faults that were invoked."""
        invocations = _invocations(run.history)
        missing = []
        for fault in self._faults:
            found = next(
                (invocation for invocation in invocations if _is_invocation_of(fault, *invocation)),
                None,
            )
            if found is None:
                missing.append(fault)
            else:
                invocations.remove(found)
        evidence = [finding(self.name, "stimulus", _missing_fault_text(fault)) for fault in missing]
        facts = {"exact_faults": len(self._faults) - len(missing)}
        return Verdict(valid="unknown" if missing else True, facts=facts, evidence=evidence)


def _invocations(history: Sequence[Operation]) -> list[tuple[str, object]]:
    """Return (f, value) of each nemesis invocation. The nemesis does one thing at a time, so every
    second operation is a completion.
    """
    operations = [operation for operation in history if operation.process == NEMESIS]
    return [(operation.f, operation.value) for operation in operations[::2]]


def _is_invocation_of(fault: FaultEntry, f: str, value: object) -> bool:
    """Return whether an invocation belongs to `fault`; the node that ``there`` stands for is only
    known during the run.
    """
    wanted = {"targets": fault.targets, **fault.value}
    if f != fault.f or not isinstance(value, dict) or THERE not in fault.targets:
        return (f, value) == (fault.f, wanted)
    targets = value.get("targets", [])
    return (
        {**value, "targets": fault.targets} == wanted
        and len(targets) == len(fault.targets)
        and all(word in (THERE, one) for word, one in zip(fault.targets, targets, strict=True))
    )


def _missing_fault_text(fault: FaultEntry) -> str:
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
    words = map(str, conditions_of(trigger).values())
    text = " ".join(
        [trigger.event, *(map(fault_name, words) if trigger.event == "fault" else words)]
    )
    text += f" number {trigger.nth}" + (f" on {trigger.on}" if trigger.on else "")
    return text if trigger.after is None else f"{text}, after {_trigger_text(trigger.after)}"
