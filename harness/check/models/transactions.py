"""Transactions, judged by named consistency models."""

from __future__ import annotations

from typing import TYPE_CHECKING

from reprise.harness.check.models.record import Judge
from reprise.harness.check.operations import WHOLE, OperationSpec

if TYPE_CHECKING:
    from reprise.harness.check.request import CheckRequest
    from reprise.harness.checkers.checker import Verdict

CONVENTIONS = {"txn": {"txn": OperationSpec(argument=WHOLE, result=WHOLE)}}


def _model(kind: str, description: str) -> Judge:
    def ask(request: CheckRequest) -> Verdict:
        from reprise.harness.check.isolation import isolation  # noqa: PLC0415 - other models do not need it

        return isolation(request, kind)

    return Judge("txn", description, ask, transactions=True)


MODELS = {
    "list-append": _model("list-append", "transactions that append to lists"),
    "rw-register": _model("rw-register", "transactions over registers"),
}
