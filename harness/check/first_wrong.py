"""Finds the first wrong answer of a key: the return with which its history stops being
linearizable. A monitor alone names any contradiction, often that of the last stale read.
"""

from bisect import bisect_left
from typing import Final

import numpy as np
from msgspec.structs import replace

from reprise.harness.checkers.linearizable.calls import INFINITY, NIL, CallKind, Calls
from reprise.harness.checkers.linearizable.certificate import Monitor
from reprise.harness.checkers.linearizable.segments import history_until

_JUDGE_PREFIXES: Final = ("zones", "queue")
"""The monitors that can judge a history whose last operations are still open."""


def first_counterexample(calls: Calls, monitor: Monitor) -> tuple[list[int], int | None]:
    """Return the rows of the earliest counterexample of one invalid key, and that of its wrong
    answer. Other monitors than `_JUDGE_PREFIXES` give any counterexample, and None.
    """
    if monitor.name not in _JUDGE_PREFIXES:
        return [*monitor.judge(calls).window], None

    def window_until(row: int) -> tuple[int, ...]:
        prefix = history_until(calls, int(calls.returned[row]))
        is_unanswered = (prefix.kind == CallKind.REMOVE) & (prefix.returned == INFINITY)
        prefix = replace(prefix, value=np.where(is_unanswered, NIL, prefix.value))
        return monitor.judge(prefix).window

    by_return = np.argsort(calls.returned)[: (calls.returned < INFINITY).sum()].tolist()
    wrong = by_return[bisect_left(by_return[:-1], 1, key=lambda row: len(window_until(row)))]
    return sorted({*window_until(wrong), wrong}), wrong
