"""The monitor of each model, and the orders that prove valid verdicts.

An order comes from the monitor or search that checked the key, and `verify` can check it. The
monitors of queues and stacks produce no order, so a search does it for them.
"""

from collections.abc import Callable

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable.calls import CallKind, Calls, Column, MonitorResult
from reprise.harness.checkers.linearizable.counter import judge_counter, order_counter
from reprise.harness.checkers.linearizable.growing_set import judge_growing_set, order_growing_set
from reprise.harness.checkers.linearizable.queue import judge_queue, judge_unordered_queue
from reprise.harness.checkers.linearizable.search import SearchLimits
from reprise.harness.checkers.linearizable.search_driver import search_each_key
from reprise.harness.checkers.linearizable.stack import judge_stack
from reprise.harness.checkers.linearizable.zones import judge_zones, order_by_zones


class Monitor(msgspec.Struct, frozen=True):
    """A monitor: its check, and the function that returns an order if the verdict is valid (None if
    it has none).
    """

    name: str
    judge: Callable[[Calls], MonitorResult]
    order: Callable[[Calls], Column] | None


_ZONES = Monitor("zones", judge_zones, order_by_zones)

MONITORS = {
    "register": _ZONES,
    "cas-register": _ZONES,
    "kv": _ZONES,
    "set": Monitor("growing set", judge_growing_set, order_growing_set),
    "counter": Monitor("counter", judge_counter, order_counter),
    "queue": Monitor("queue", judge_queue, None),
    "stack": Monitor("stack", judge_stack, None),
    "unordered-queue": Monitor("unordered queue", judge_unordered_queue, None),
}


def monitor_for(calls: Calls, model: str) -> Monitor | None:
    """Return the monitor for `calls`, if there is one. A key-value store without appends is a set
    of registers.
    """
    if model == "kv" and np.isin(calls.kind, (CallKind.APPEND, CallKind.READ_LIST)).any():
        return None
    return MONITORS.get(model)


def order_of(calls: Calls, model: str, budget: SearchLimits) -> Column:
    """Return rows in an order that explains every linearizable key that could be settled within
    `budget`.
    """
    parts = []
    rest = np.arange(len(calls))
    monitor = monitor_for(calls, model)
    if monitor is not None and monitor.order is not None:
        found = monitor.judge(calls)
        valid_rows = np.flatnonzero((found.applies & found.valid)[calls.key])
        parts.append(
            valid_rows[monitor.order(calls.select(valid_rows))] if len(valid_rows) else valid_rows
        )
        rest = np.flatnonzero(~found.applies[calls.key])
    if len(rest):
        searched = search_each_key(calls.select(rest), model, budget)
        parts += [rest[order] for order in searched.orders]
    return np.concatenate(parts) if parts else rest
