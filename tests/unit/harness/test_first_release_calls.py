"""Calls with the arguments of the first release give what the present ones give."""

from __future__ import annotations

import pytest

from harness.check import first_release as old
from harness.check.models import CONVENTIONS
from harness.checkers.linearizable.search import Budget
from harness.history.columns import columns_of
from harness.history.operation import Operation
from harness.history.paired import paired

STALE = [
    Operation(f="write", value=1),
    Operation(type="ok", f="write", value=1),
    Operation(f="read"),
    Operation(type="ok", f="read", value=2),
]


def test_a_convention_can_be_given_by_name(tmp_path) -> None:
    """The name is looked up among the models."""
    columns = columns_of(STALE, CONVENTIONS["register"])
    question = old.Question(
        tmp_path, format_name="jsonl", convention="register", keyed=False, budget_s=1
    )

    assert old.calls_of(columns, "register").rows.tolist() == [0, 1]
    assert old.linearizable(columns, "register", "cas-register", Budget()).valid is False
    assert question.specs is CONVENTIONS["register"]


@pytest.mark.parametrize(
    ("asked", "problem"), [(1, ""), ("x", "has a value that is not an integer")]
)
def test_a_pair_has_its_values_under_both_names(asked: object, problem: str) -> None:
    """A pair that is made with the old names is read by the new ones, and the other way round."""
    times = {"called": 0, "returned": 1, "called_ns": 0, "returned_ns": 1, "index": 1}
    one = old.Paired(process=0, f="add", type="ok", asked=asked, told=asked, **times)
    _, read = paired(STALE)

    assert old.problem_with(one, "counter", keyed=False) == (False, problem)
    assert (read.asked, read.told) == (read.argument, read.result) == (None, 2)
