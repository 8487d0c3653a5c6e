"""Linearizable key-value stores and lists, to which values are appended."""

from msgspec.structs import replace

from reprise.harness.check.models.record import linearizable_model
from reprise.harness.check.operations import APPEND, READ_LIST, WHOLE, WRITE, OperationSpec

CONVENTIONS = {
    "kv": {
        "get": OperationSpec(result=WHOLE, effect=replace(READ_LIST, joined=True)),
        "put": OperationSpec(argument=WHOLE, effect=WRITE),
        "append": OperationSpec(argument=WHOLE, effect=APPEND),
    },
    "append": {
        "read": OperationSpec(result=WHOLE, effect=READ_LIST),
        "append": OperationSpec(argument=WHOLE, effect=APPEND),
    },
}

MODELS = {
    "kv": linearizable_model("kv", "a linearizable key-value store", "kv", any_initial=True),
    "append": linearizable_model(
        "append", "linearizable lists that are appended to", "kv", any_initial=True
    ),
}
