"""Searches begin as plain Python and are compiled when that pays; a compiler that cannot be loaded
is no loss.
"""

from __future__ import annotations

import numpy as np
import pytest
from call_histories import joined

from reprise.harness.checkers.linearizable import compiled, search_driver
from reprise.harness.checkers.linearizable.calls import CallKind
from reprise.harness.checkers.linearizable.search import SearchLimits


@pytest.fixture
def fresh(monkeypatch: pytest.MonkeyPatch):
    """The state of a process that has searched nothing, with numba installed."""
    state = compiled._State()
    state.is_broken = False
    monkeypatch.setattr(compiled, "_state", state)
    return state


def _contended(writers: int):
    """Writes that all overlap, and reads afterwards that only some orders explain."""
    writes = [[row, 10 * writers + row, CallKind.WRITE, row + 1, 0, ()] for row in range(writers)]
    start = 20 * writers
    return joined([[*writes, [start, start + 1, CallKind.READ, 2, 0, ()]]])


def test_small_history_is_not_compiled(fresh, monkeypatch) -> None:
    """A search that ends soon never asks for a compiler."""
    monkeypatch.setattr(search_driver, "compile_now", lambda: pytest.fail("compiled"))

    found = search_driver.search_each_key(_contended(3), "cas-register", SearchLimits())

    assert found.valid.tolist() == [1]
    assert fresh.plain_steps == found.steps.sum()


def test_large_history_is_compiled_at_once(fresh, monkeypatch) -> None:
    """Where plain Python would take long, it is not tried."""
    asked = []
    monkeypatch.setattr(compiled, "PLAIN_ROWS_MAX", 2)
    monkeypatch.setattr(search_driver, "compile_now", lambda: bool(asked.append(1)))

    found = search_driver.search_each_key(_contended(3), "cas-register", SearchLimits())

    assert asked
    assert found.valid.tolist() == [1]


@pytest.mark.parametrize("error", [ImportError, OSError, RuntimeError])
def test_compiler_that_cannot_be_loaded_is_done_without(fresh, monkeypatch, error) -> None:
    """Numba may be installed and miss a library: the same code goes on as plain Python."""

    def broken() -> None:
        raise error("libllvmlite.so: cannot open shared object file")

    monkeypatch.setattr(compiled, "_compiler", broken)

    assert compiled.compile_now() is False
    assert compiled.is_usable() is False
    assert compiled.column(np.arange(3)) == [0, 1, 2]
    found = search_driver.search_each_key(_contended(3), "cas-register", SearchLimits())
    assert found.valid.tolist() == [1]
