"""The models of `reprise check`, one file for each family.

A file has ``CONVENTIONS`` (the operations: where the parts of values stand, which form they have,
what they do) and ``MODELS`` (what a valid history is, and what judges it). To add a model, add a
record to the file of its family; a new family is also named below. `harness.check.models.record`
has the functions that make records.
"""

from typing import Final

from reprise.harness.check.models import (
    causal,
    counters,
    locks,
    objects,
    partitioned_log,
    queues,
    registers,
    sets,
    stores,
    transactions,
    write_order,
)
from reprise.harness.check.models.record import Judge
from reprise.harness.check.operations import OperationSpec

__all__ = ["CONVENTIONS", "JUDGES", "Judge"]

_FAMILIES = (
    registers,
    stores,
    sets,
    queues,
    counters,
    locks,
    objects,
    write_order,
    causal,
    partitioned_log,
    transactions,
)

JUDGES: Final[dict[str, Judge]] = {
    name: model for family in _FAMILIES for name, model in family.MODELS.items()
}
"""Every model by name, which is that of Knossos and elle-cli if they have it."""

CONVENTIONS: Final[dict[str, dict[str, OperationSpec]]] = {
    name: specs for family in _FAMILIES for name, specs in family.CONVENTIONS.items()
}
"""Name of a convention -> f -> its specification."""
