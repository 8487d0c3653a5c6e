"""Counters: linearizable, or with every read within its bounds."""

from msgspec.structs import replace

from reprise.harness.check.models.record import each_key, linearizable_model
from reprise.harness.check.operations import ADD, INTEGER, READ, WHOLE, OperationSpec
from reprise.harness.checkers.objects.counter_bounds import CounterBounds

CONVENTIONS = {
    "counter": {
        "add": OperationSpec(argument=WHOLE, invoked=INTEGER, effect=replace(ADD, amount=True)),
        "read": OperationSpec(result=WHOLE, completed=INTEGER, effect=replace(READ, amount=True)),
    }
}

MODELS = {
    "counter": linearizable_model("counter", "linearizable counters", "counter", any_initial=True),
    "counter-bounds": each_key(
        "counter", "every read within its bounds", CounterBounds, any_initial=True
    ),
}
