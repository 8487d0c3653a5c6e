"""The operation that contradicts a counterexample is the one that saw a replaced value."""

import pytest

from reprise.harness.check.stale_read import find_stale_read


def operation(f, value, called, returned, kind="ok"):
    return {"f": f, "value": value, "called": called, "returned": returned, "type": kind}


def test_a_read_of_a_replaced_value_is_found():
    """The write was still open, but another read had seen it before the stale one began."""
    first = operation("write", 1, 0, 1)
    write = operation("write", 2, 2, 20)
    seen = operation("read", 2, 3, 4)
    stale = operation("read", 1, 5, 6)
    later = operation("read", 2, 7, 8)
    found = find_stale_read([first, write, seen, stale, later])
    assert (found.read, found.write, found.known) == (stale, write, seen)


def test_a_compare_and_set_that_succeeded_saw_its_old_value():
    """It counts as a read of the value that it replaced."""
    operations = [
        operation("write", 1, 0, 1),
        operation("write", 2, 2, 3),
        operation("cas", [1, 3], 4, 5),
    ]
    assert find_stale_read(operations).read == operations[2]


@pytest.mark.parametrize(
    "operations",
    [
        [operation("write", 1, 0, 1), operation("read", 2, 2, 3)],
        [operation("write", 1, 0, 1), operation("write", 2, 2, 5), operation("read", 1, 3, 4)],
        [operation("write", 1, 0, 5), operation("write", 2, 1, 2), operation("read", 1, 6, 7)],
    ],
)
def test_without_a_replaced_value_there_is_none(operations):
    """A value from nowhere, and writes that overlap, contradict otherwise or not at all."""
    assert find_stale_read(operations) is None
