"""The keys by which a page filters operations."""

from typing import Any

import pytest

from reprise.harness.history.operation import Operation
from reprise.reports.columns import columns, rows
from reprise.reports.operation_keys import keys_of


@pytest.mark.parametrize(
    ("value", "keys"),
    [
        (["r2", [1, 2]], ("r2",)),
        ([["append", 3, 1], ["r", 4, None], ["r", 3, None]], ("3", "4")),
        ({"from": 0, "to": 1, "amount": 5}, ("0", "1")),
        ([1, 2], ()),
        (7, ()),
    ],
)
def test_the_shape_of_a_value_tells_its_keys(value: Any, keys: tuple[str, ...]) -> None:
    """Two numbers may be an old and a new value, so neither is a key."""
    assert keys_of(value) == keys


def test_of_too_many_keys_those_near_the_finding_are_kept(monkeypatch: pytest.MonkeyPatch) -> None:
    """The page knows at which operation they begin."""
    monkeypatch.setattr("reprise.reports.columns.KEY_BYTES_MAX", 400)
    history = [
        Operation(time_ns=1000 * number, process=number, f="read", value=[f"k{number}", None])
        for number in range(200)
    ]

    keys = columns(rows(history, 0), around_us=150)["keys"]

    assert "k150" in keys["names"]
    assert keys["names"][0] == f"k{keys['first']}" != "k0"
