"""Checks that an order of operations proves a history linearizable. Plain Python on purpose, so
that it is easy to trust.

An order (from `certificate`) is a proof if it contains every operation that returned exactly once,
if no operation comes after one that was called only after it had returned, and if the model can
execute the operations in this order with exactly these results.
"""

from collections.abc import Sequence

from reprise.harness.checkers.linearizable.calls import INFINITY, Calls
from reprise.harness.checkers.linearizable.sequential import IMPOSSIBLE, MODELS, actions


def problem_with(calls: Calls, model: str, order: Sequence[int]) -> str:
    """Return what is wrong with `order`, or ``""``. It lists rows; those of different keys may
    interleave.
    """
    sequential_model = MODELS[model]
    row_actions = actions(calls)
    called, returned, keys = calls.called.tolist(), calls.returned.tolist(), calls.key.tolist()
    occurrences = [0] * len(row_actions)
    latest_call: dict[int, int] = {}
    states: dict[int, object] = {}
    for row in order:
        key = keys[row]
        occurrences[row] += 1
        if occurrences[row] > 1:
            return f"row {row} appears twice"
        if returned[row] < latest_call.get(key, -1):
            return f"row {row} returned before an operation earlier in the order was called"
        latest_call[key] = max(called[row], latest_call.get(key, -1))
        state = sequential_model.step(states.get(key, sequential_model.initial), row_actions[row])
        if state is IMPOSSIBLE:
            return f"row {row} cannot have this result at this point"
        states[key] = state
    for row, count in enumerate(occurrences):
        if not count and returned[row] < INFINITY:
            return f"row {row} returned but is missing"
    return ""
