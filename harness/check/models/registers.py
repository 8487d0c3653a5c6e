"""Linearizable registers, one at a time or several in a transaction."""

from reprise.harness.check.models.record import linearizable_model
from reprise.harness.check.operations import CAS, READ, TRANSACTION, WHOLE, WRITE, OperationSpec

CONVENTIONS = {
    "register": {
        "read": OperationSpec(result=WHOLE, effect=READ),
        "write": OperationSpec(argument=WHOLE, effect=WRITE, completion_counts=True),
        "cas": OperationSpec(argument=(0,), second=(1,), effect=CAS, completion_counts=True),
    },
    "multi-register": {"txn": OperationSpec(argument=WHOLE, result=WHOLE, effect=TRANSACTION)},
}

MODELS = {
    "register": linearizable_model(
        "register", "linearizable registers", "cas-register", initial=True, nil=True
    ),
    "cas-register": linearizable_model(
        "register",
        "linearizable registers with compare-and-set",
        "cas-register",
        initial=True,
        nil=True,
    ),
    "multi-register": linearizable_model(
        "multi-register", "linearizable registers, several at once", "multi-register", initial=True
    ),
}
