"""Halts that a run caused on purpose: an entry that every replica must refuse.

The entry is found with the reference model of the writer registry, and counts as planned only if
the run planted one (``plan.poison`` in the results).
"""

from collections.abc import Sequence
from typing import Final

from reprise.cluster.trace import Event
from reprise.harness.checkers.reference.registry.halts import completed_halts
from reprise.harness.checkers.reference.registry.reference_model import (
    HALT_KINDS,
    Expectation,
    reference_registries,
)
from reprise.harness.run_result import RunResult
from reprise.reports.replica_lanes import PlannedHalt
from reprise.reports.wording import counted

_REASONS: Final = {"kek": "it needs a key that no node has", "malformed": "it is malformed"}


def planned_halts(results: RunResult, trace: Sequence[Event]) -> list[PlannedHalt]:
    """Return the halts that the run planned and saw."""
    poison = str(results.plan.get("poison") or "none").split("-", maxsplit=1)[0]
    if poison == "none":
        return []
    planned = []
    halts = completed_halts(trace)
    for group, model in reference_registries(trace).items():
        halt = model.halt
        if halt is None or HALT_KINDS.get(halt.error_class) != poison:
            continue
        wanted = (group, halt.index, halt.error_class)
        here = [event for event in halts if (event.group, event.index, event.error_class) == wanted]
        nodes = sorted({event.node for event in here})
        text = (
            f"Entry {halt.index:,} was planted past the leader's check: {_reason(halt, poison)}. "
            "Every replica must halt at it, and again at every start. "
            f"{', '.join(nodes) or 'No replica'} "
            f"halted, {counted(len(here), 'time')} in all."
        )
        planned.append(
            PlannedHalt(
                group=group, index=halt.index, error_class=halt.error_class, nodes=nodes, text=text
            )
        )
    return planned


def _reason(halt: Expectation, kind: str) -> str:
    if halt.registration is None:
        return _REASONS[kind]
    new, key = halt.registration, halt.registration.dek_id
    if kind == "rollback":
        return (
            f"it registers a writer under key {key} at epoch {new.local_epoch}, below the epoch "
            f"{halt.before.last_epoch} that the row has (a rollback)"
        )
    return (
        f"it registers a writer under key {key} whose identity shares its 16 bits with the owner "
        "of the row (a collision)"
    )
