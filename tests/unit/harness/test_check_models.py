"""The records of models: what they name exists, and a new kind of object needs nothing but its
record.
"""

import pytest

from reprise.harness.check.models import CONVENTIONS, JUDGES
from reprise.harness.check.models.record import linearizable_model
from reprise.harness.check.operations import READ, WHOLE, WRITE, OperationSpec
from reprise.harness.check.run_checker import LinearizableObject
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.linearizable.calls import CallKind
from reprise.harness.checkers.linearizable.sequential import IMPOSSIBLE, MODELS, Model
from reprise.harness.history.operation import Operation


def test_models_name_what_exists():
    """The convention of every model is there, and so are the semantics of linearizable ones."""
    assert {model.convention for model in JUDGES.values()} == set(CONVENTIONS)
    assert {model.sequential for model in JUDGES.values()} <= {"", *MODELS}


def _largest(state, action):
    """The step of an object that keeps the largest value."""
    if action.kind == CallKind.WRITE:
        return max(state, action.value)
    return state if state == action.value or not action.known else IMPOSSIBLE


@pytest.mark.parametrize(("seen", "valid"), [(3, True), (1, False)])
def test_a_new_object_is_one_record(monkeypatch, seen, valid):
    """A convention and a model with its own semantics are enough to judge a run."""
    specs = {
        "put": OperationSpec(argument=WHOLE, effect=WRITE),
        "top": OperationSpec(result=WHOLE, effect=READ),
    }
    monkeypatch.setitem(CONVENTIONS, "maximum", specs)
    monkeypatch.setitem(MODELS, "maximum", None)
    semantics = Model(0, (CallKind.READ, CallKind.WRITE), _largest)
    model = linearizable_model("maximum", "largest values", "maximum", semantics=semantics)
    monkeypatch.setitem(JUDGES, "maximum", model)
    history = []
    for f, value in (("put", 1), ("put", 3), ("top", seen)):
        history += [Operation(f=f, value=value), Operation(type="ok", f=f, value=value)]

    run = Run(nodes=(), history=history, trace=(), options={}, final_state={})

    assert LinearizableObject("maximum").check(run).valid is valid
