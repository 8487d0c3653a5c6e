"""The history that a restored store must fit. Pure.

A restore may take back all that ended after the backup's node was last known to be up to date. So
these writes get an unknown outcome, and these reads none. The usual checkers then demand what was
in the backup, allow the rest, and find what nobody wrote.
"""

from collections.abc import Collection, Sequence
from itertools import count

from msgspec.structs import replace

from harness.history.joint import plain_name
from harness.history.operation import NEMESIS, Operation
from harness.history.paired import other_ends
from harness.history.writes import only_reads

_TAKEN_BACK = "restore: a backup may have taken this back"


def taken_back(
    history: Sequence[Operation], since_ns: int, until_ns: int, kept: Collection[str] = ()
) -> list[Operation]:
    """Return `history`, in which no operation counts as done that was under way in this time,
    unless its kind is `kept`.

    All events keep their positions.
    """
    changed, others = [*history], other_ends(history)
    # A process does nothing after an operation with an unknown outcome.
    processes = count(1 + max((one.process for one in history), default=0))
    for position, end in enumerate(history):
        is_answer = end.process != NEMESIS and end.type in ("ok", "fail")
        is_answer = is_answer and plain_name(end.f) not in kept
        begin = history[others[position]]
        if not (is_answer and since_ns < end.time_ns and begin.time_ns <= until_ns):
            continue
        changed[position] = replace(
            end, type="fail", value=begin.value, error=_TAKEN_BACK, revision=0
        )
        found_none = plain_name(end.f) == "dequeue" and end.value is None
        if end.type == "ok" and not (only_reads(begin) or found_none):
            process = next(processes)
            changed[others[position]] = replace(begin, process=process)
            changed[position] = replace(changed[position], process=process, type="info")
    return changed
