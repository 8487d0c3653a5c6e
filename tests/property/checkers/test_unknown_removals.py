"""The monitors of queues and stacks against an exhaustive search, with many unknown outcomes."""

import random

import numpy as np
import pytest
from call_histories import brute_force, joined

from reprise.harness.checkers.linearizable.calls import INFINITY, NIL, CallKind
from reprise.harness.checkers.linearizable.certificate import MONITORS
from reprise.harness.checkers.linearizable.counterexample import find_counterexample

pytestmark = pytest.mark.slow

CONTAINERS = ["queue", "unordered-queue", "stack"]


def careless(rng, model, overlap):
    """A history of a store that sometimes loses an element, or takes the wrong one or none."""
    rows, inside = [], []
    top = -1 if model == "stack" else 0
    for number in range(rng.randint(4, 11)):
        called = (overlap + number - rng.randint(0, overlap)) * 100 + number
        returned = (overlap + number + rng.randint(0, overlap)) * 100 + 50 + number
        kind, value = CallKind.REMOVE, NIL
        if rng.random() < 0.5:
            kind, value = CallKind.INSERT, number + 1
            if rng.random() < 0.6:
                inside.append(value)
        elif inside and rng.random() < 0.9:
            value = inside.pop(top if rng.random() < 0.8 else rng.randrange(len(inside)))
        if rng.random() < (0.1 if kind == CallKind.INSERT else 0.35):
            returned, value = INFINITY, value if kind == CallKind.INSERT else NIL
        rows.append([called, returned, kind, value, NIL, ()])
    return sorted(rows)


def some(model, count, overlaps=(0, 1, 2, 3)):
    rng = random.Random(model)
    return [careless(rng, model, rng.choice(overlaps)) for _ in range(count)]


def is_unknown_removal(row):
    return row[1:3] == [INFINITY, CallKind.REMOVE]


def with_unknown_removals(rows, window):
    return [row for number, row in enumerate(rows) if number in window or is_unknown_removal(row)]


@pytest.mark.parametrize("model", CONTAINERS)
def test_monitors_agree_with_an_exhaustive_search(model):
    """Every queue and almost every stack is decided, with the verdict of trying every order."""
    histories = some(model, 1500)
    truth = np.array([brute_force(rows, model) for rows in histories])

    found = MONITORS[model].judge(joined(histories))

    assert found.valid[found.applies].tolist() == truth[found.applies].tolist()
    assert found.applies.mean() >= (0.99 if model == "stack" else 1)
    assert 0.1 < truth.mean() < 0.9


def test_a_stack_is_decided_if_only_unknown_operations_overlap():
    """With one client at a time, no history of a stack is left to the search."""
    assert MONITORS["stack"].judge(joined(some("stack", 1500, overlaps=[0]))).applies.all()


@pytest.mark.parametrize("model", CONTAINERS)
def test_no_unknown_removal_explains_a_monitors_counterexample(model):
    """A counterexample has no order even with the unknown removals that it leaves out."""
    counted = 0
    for rows in some(model, 600):
        found = MONITORS[model].judge(joined([rows]))
        if found.applies[0] and not found.valid[0]:
            assert not brute_force(with_unknown_removals(rows, found.window), model)
            counted += any(is_unknown_removal(rows[row]) for row in found.window)
    assert counted > 10


def test_the_counterexample_of_a_search_keeps_the_unknown_pop():
    """Two lost elements and one unknown pop are not shrunk to one element, which it explains."""
    rows = [
        [0, 1, CallKind.INSERT, 1, NIL, ()],
        [2, 3, CallKind.INSERT, 2, NIL, ()],
        [4, INFINITY, CallKind.REMOVE, NIL, NIL, ()],
        [5, 6, CallKind.REMOVE, NIL, NIL, ()],
    ]

    assert find_counterexample(joined([rows]), "stack").rows == (0, 1, 2, 3)
