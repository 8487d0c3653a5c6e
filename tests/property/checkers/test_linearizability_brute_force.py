"""The checker of registers and lists in runs, compared with the definition: on tiny histories every
order is tried.
"""

from collections.abc import Iterator

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from reprise.harness.check.run_checker import Linearizability
from reprise.harness.checkers.checker import Run
from reprise.harness.history.operation import Operation
from reprise.harness.history.paired import NEVER, paired

IMPOSSIBLE = object()


def apply_register(state, f, argument, result):
    if f == "write":
        return argument
    if f == "read":
        return state if state == result else IMPOSSIBLE
    return argument[1] if state == argument[0] else IMPOSSIBLE


def apply_append(state, f, argument, result):
    if f == "append":
        return [*(state or []), argument]
    return state if (state or []) == (result or []) else IMPOSSIBLE


def orders(calls, apply, state=None) -> Iterator[bool]:
    """Yield once for every order that explains the calls: those that returned taken, others
    or not.
    """
    if all(call.returned == NEVER for call in calls):
        yield True
    for call in calls:
        if any(other.returned < call.called for other in calls if other is not call):
            continue
        result = call.result[1] if call.returned < NEVER else state
        after = apply(state, call.f, call.argument[1], result)
        if after is not IMPOSSIBLE:
            yield from orders([other for other in calls if other is not call], apply, after)


@st.composite
def histories(draw, operation):
    """Up to seven operations with any overlap, one of them completed; `operation` draws (f,
    argument, result).
    """
    count = draw(st.integers(1, 7))
    positions = draw(st.permutations(range(2 * count)))
    events = [None] * (2 * count)
    for process in range(count):
        called, returned = sorted(positions[2 * process : 2 * process + 2])
        f, argument, result = draw(operation)
        events[called] = Operation(process=process, f=f, value=["k", argument])
        if process == 0 or draw(st.integers(0, 3)):
            value = ["k", result if f == "read" else argument]
            events[returned] = Operation(process=process, type="ok", f=f, value=value)
    return [event for event in events if event]


VALUE = st.integers(0, 2)
REGISTER = st.one_of(
    st.tuples(st.just("write"), VALUE, st.none()),
    st.tuples(st.just("read"), st.none(), st.one_of(st.none(), VALUE)),
    st.tuples(st.just("cas"), st.lists(VALUE, min_size=2, max_size=2), st.none()),
)
APPEND = st.one_of(
    st.tuples(st.just("append"), VALUE, st.none()),
    st.tuples(st.just("read"), st.none(), st.lists(VALUE, max_size=3)),
)


def agrees(history, model, apply):
    run = Run(nodes=(), history=history, trace=(), options={}, final_state={})
    verdict = Linearizability(model).check(run)
    assert verdict.valid is next(orders(paired(history), apply), False), verdict.evidence


@pytest.mark.slow
@settings(max_examples=150, deadline=None, derandomize=True)
@given(histories(REGISTER))
def test_registers_are_judged_as_by_brute_force(history):
    """A history of a register is valid exactly if some order explains it."""
    agrees(history, "register", apply_register)


@pytest.mark.slow
@settings(max_examples=150, deadline=None, derandomize=True)
@given(histories(APPEND))
def test_lists_are_judged_as_by_brute_force(history):
    """A history of appends and reads is valid exactly if some order explains it."""
    agrees(history, "append", apply_append)
