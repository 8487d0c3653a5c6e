"""Excerpts and reentrant locks against brute force, on small random histories."""

import itertools
import random

import pytest
from call_histories import HOLDS_MAX, brute_force, drawn, joined
from msgspec.structs import replace

from reprise.harness.checkers.linearizable.calls import ANYONE, INFINITY, CallKind
from reprise.harness.checkers.linearizable.judge import judge
from reprise.harness.checkers.linearizable.reentrant import holds_of
from reprise.harness.checkers.linearizable.search import SearchLimits
from reprise.harness.checkers.linearizable.sequential import MODELS
from reprise.harness.checkers.linearizable.unknown_start import STARTS, judge_from_any_start

VALUES = range(10)


def states(model, rows, unique):
    """Far more initial states than can matter to `rows`."""
    seen = [row[5] for row in rows if row[2] == CallKind.READ_LIST]
    seen += [(row[3],) for row in rows if row[2] == CallKind.READ and row[3]]
    elements = sorted({item for items in seen for item in items})
    if model == "kv":
        return {(), *(items[:end] for items in seen for end in range(len(items) + 1))}
    if model == "set":
        sizes = range(len(elements) + 1)
        return [frozenset(some) for n in sizes for some in itertools.combinations(elements, n)]
    if model == "multi-register":
        return [((0, first), (1, second)) for first in range(4) for second in range(4)]
    if model == "reentrant-mutex":
        holds = range(1, 9 if unique else HOLDS_MAX + 1)
        return [MODELS[model].initial, *itertools.product(range(1, 4), holds)]
    return range(-20, 20) if model == "counter" else [-1, *VALUES] if model == "mutex" else VALUES


@pytest.mark.slow
@pytest.mark.parametrize("unique", [True, False])
@pytest.mark.parametrize("model", STARTS)
def test_an_excerpt_is_valid_if_some_state_explains_it(model, unique, monkeypatch):
    """The verdict on each key is that of trying every order from every state."""
    rng = random.Random(f"{model} {unique}")
    histories = [drawn(rng, model, rng.randint(3, 8), unique)[2:] for _ in range(150)]
    histories = [rows for rows in histories if rows]
    usual = MODELS[model]

    found = judge_from_any_start(joined(histories), model, SearchLimits())

    def explained(rows, state):
        monkeypatch.setitem(MODELS, "begun", replace(usual, initial=state))
        return brute_force(rows, "begun")

    truth = [
        any(explained(rows, state) for state in states(model, rows, unique)) for rows in histories
    ]
    assert found.each.tolist() == truth
    assert sum(brute_force(rows, model) for rows in histories) < sum(truth) < len(truth)
    assert found.window


@pytest.mark.slow
@pytest.mark.parametrize("limit", [0, 2])
def test_a_reentrant_lock_is_judged_as_by_brute_force(limit):
    """Whether it is reduced to a plain lock or searched, the verdict is the same."""
    rng = random.Random(limit)
    verdicts, reduced = set(), set()
    for _ in range(300):
        rows, open_rows = [], {}
        for position in range(rng.randint(2, 14)):
            owner = rng.randint(1, 2)
            if owner not in open_rows:
                kind = rng.choice([CallKind.ACQUIRE, CallKind.ACQUIRE, CallKind.RELEASE])
                open_rows[owner] = [position, INFINITY, kind, owner, limit, ()]
                rows.append(open_rows[owner])
            elif rng.random() < 0.9:
                open_rows.pop(owner)[1] = position
            else:
                open_rows.pop(owner)[3] = rng.choice([owner, ANYONE])
        calls = joined([rows])

        found = judge(calls, "reentrant-mutex", explain=False)

        assert found.valid is brute_force(rows, "reentrant-mutex")
        verdicts.add(found.valid)
        reduced.add(holds_of(calls).certain)
    assert verdicts == reduced == {True, False}
