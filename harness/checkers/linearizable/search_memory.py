"""Memory that both compiled searches use (`compiled_search`, `vector_search`): columns, lists of
open steps, and retries with more memory.

The lists are those of Wing & Gong 1993: the steps of a key in order of their calls, which can be
removed and restored in constant time. A search starts with little memory, because most searches
need no more.
"""

from collections.abc import Callable
from typing import Any, Final

import numpy as np

from reprise.harness.checkers.linearizable.calls import Column
from reprise.harness.checkers.linearizable.compiled import column

_CAPACITY_FIRST: Final = 1 << 12
_CAPACITY_FACTOR: Final = 16
"""Configurations stored at first, and the factor for each retry with more memory."""


def filled_column(count: int, number: int) -> Any:
    """Return a column of `count` entries with the value `number`, for `compiled` code."""
    return column(np.full(count, number, dtype=np.int64))


def open_steps(begin: Column) -> tuple[Any, Any]:
    """Return the columns (following, preceding) of one linked ring per key.

    The steps of key k are those from `begin[k]` to `begin[k + 1]`; the head of its ring is entry
    `begin[-1] + k`.
    """
    definite, keys = int(begin[-1]), len(begin) - 1
    following = np.arange(1, definite + keys + 1)
    preceding = np.arange(-1, definite + keys - 1)
    heads = definite + np.arange(keys)
    first, end = begin[:-1], begin[1:]
    has_steps = first < end
    following[heads] = np.where(has_steps, first, heads)
    preceding[heads] = np.where(has_steps, end - 1, heads)
    following[end[has_steps] - 1] = heads[has_steps]
    preceding[first[has_steps]] = heads[has_steps]
    return column(following), column(preceding)


def search_with_more_memory(
    left: Column, capacity_max: int, search: Callable[[Column, int, int], Column]
) -> None:
    """Call `search` for the keys `left`, and again with more memory for those that ran out of it,
    up to `capacity_max`.

    `search` receives keys, the number of configurations it may store, and the size of their hash
    table. It returns the keys that ran out of memory.
    """
    capacity = min(_CAPACITY_FIRST, capacity_max)
    while len(left):
        left = search(left, capacity, 2 << capacity.bit_length())
        if capacity == capacity_max:
            return
        capacity = min(capacity * _CAPACITY_FACTOR, capacity_max)
