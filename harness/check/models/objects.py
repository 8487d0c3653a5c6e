"""Unique identifiers, accounts with a constant total, and values that only rise."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from reprise.harness.check.models.record import each_key
from reprise.harness.check.operations import WHOLE, Form, OperationSpec, is_integer
from reprise.harness.checkers.objects.bank import Bank, balances_of
from reprise.harness.checkers.objects.monotonic import Monotonic
from reprise.harness.checkers.objects.unique_ids import UniqueIds

if TYPE_CHECKING:
    from reprise.harness.check.request import CheckRequest
    from reprise.harness.checkers.checker import Verdict


def _is_balances(value: Any) -> bool:
    return isinstance(value, dict | list) and all(
        balance is None or is_integer(balance) for balance in balances_of(value).values()
    )


def _is_levels(value: Any) -> bool:
    levels = value.values() if isinstance(value, dict) else [value]
    return all(level is None or is_integer(level) for level in levels)


BALANCES = Form("a map from accounts to integers, or a vector of integers", _is_balances)
LEVELS = Form("an integer, or a map to integers", _is_levels)

CONVENTIONS = {
    "unique-ids": {"generate": OperationSpec(result=WHOLE)},
    "bank": {
        "transfer": OperationSpec(argument=WHOLE),
        "read": OperationSpec(result=WHOLE, completed=BALANCES),
    },
    "monotonic": dict.fromkeys(("inc", "read"), OperationSpec(result=WHOLE, completed=LEVELS)),
}

_BANK = each_key(
    "bank", "transfers that keep the total", Bank, settings=("total", "negative_balances")
)


def _ask_bank(request: CheckRequest) -> Verdict:
    verdict = _BANK.ask(request)
    if "total" not in request.settings and "bank_total" in verdict.facts:
        total = "of each key" if request.keyed else f"to {verdict.facts['bank_total']:,}"
        request.notes.append(f"no --total-amount was given: the first read sets the total {total}")
    return verdict


MODELS = {
    "unique-ids": each_key("unique-ids", "unique identifiers", UniqueIds),
    "bank": replace(_BANK, ask=_ask_bank),
    "monotonic": each_key("monotonic", "values that only rise", Monotonic),
}
