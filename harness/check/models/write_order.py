"""Writes that every reader must see in one order."""

from typing import Any

from reprise.harness.check.models.record import each_key
from reprise.harness.check.operations import LIST, WHOLE, Form, OperationSpec
from reprise.harness.checkers.objects.long_fork import LongFork
from reprise.harness.checkers.objects.subkey_order import SubkeyOrder
from reprise.harness.checkers.objects.write_precedence import WritePrecedence


def _is_subkeys(value: Any) -> bool:
    return isinstance(value, list) and len(value) == 2 and isinstance(value[1], list)


def _is_accesses(value: Any) -> bool:
    """Whether `value` is one write, or only reads."""
    if not isinstance(value, list) or not all(
        isinstance(micro, list) and len(micro) == 3 for micro in value
    ):
        return False
    names = [micro[0] for micro in value]
    reads = all(name in ("r", "read") for name in names)
    return reads or (len(names) == 1 and names[0] in ("w", "write"))


SUBKEYS = Form("a key and a list", _is_subkeys)
ACCESSES = Form("one write or some reads", _is_accesses)

_WRITE = OperationSpec(argument=WHOLE)
_ACCESS = OperationSpec(argument=WHOLE, result=WHOLE, invoked=ACCESSES, completed=ACCESSES)
_PRECEDENCE = each_key(
    "precedence", "writes that are visible in the order of their returns", WritePrecedence
)

CONVENTIONS = {
    "precedence": {"write": _WRITE, "read": OperationSpec(result=WHOLE, completed=LIST)},
    "sequential": {
        "write": _WRITE,
        "add": _WRITE,
        "read": OperationSpec(argument=WHOLE, result=WHOLE, completed=SUBKEYS),
    },
    "long-fork": dict.fromkeys(("txn", "read", "write"), _ACCESS),
}

MODELS = {
    "causal-reverse": _PRECEDENCE,
    "comments": _PRECEDENCE,
    "sequential": each_key(
        "sequential", "subkeys that are visible in the order of their writes", SubkeyOrder
    ),
    "long-fork": each_key(
        "long-fork", "readers that agree on an order", LongFork, settings=("group_size",)
    ),
}
