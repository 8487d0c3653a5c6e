"""Sets that only grow: linearizable, or without lost elements."""

from functools import partial

from reprise.harness.check.models.record import each_key, linearizable_model
from reprise.harness.check.operations import ADD, LIST, READ_LIST, WHOLE, OperationSpec
from reprise.harness.checkers.objects.set_full import SetFull

CONVENTIONS = {
    "set": {
        "add": OperationSpec(argument=WHOLE, effect=ADD, completion_counts=True),
        "read": OperationSpec(result=WHOLE, completed=LIST, effect=READ_LIST),
    }
}

MODELS = {
    "set": linearizable_model("set", "linearizable sets", "set", any_initial=True),
    "set-full": each_key(
        "set",
        "every acknowledged element stays",
        partial(SetFull, linearizable=False),
        settings=("linearizable",),
        vacuous=False,  # as in Jepsen: a set without an element that was added and read is unknown
    ),
}
