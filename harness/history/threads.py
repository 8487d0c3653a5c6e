"""Infer the number of client threads from a stored history, which does not state it. As in Jepsen,
the thread of a crashed process goes on as process + threads.
"""

from collections.abc import Sequence
from itertools import count

from reprise.harness.history.operation import NEMESIS, Operation


def threads_of(history: Sequence[Operation]) -> int:
    """Return the fewest threads that explain the processes of `history`: after an unknown outcome,
    a thread continues as process + threads.
    """
    began: dict[int, int] = {}
    ended: dict[int, int] = {}
    for position, event in enumerate(history):
        if event.process != NEMESIS:
            began.setdefault(event.process, position)
            if event.type == "info":
                ended[event.process] = position

    def explains(threads: int) -> bool:
        later = [process for process in began if process >= threads]
        return all(ended.get(process - threads, len(history)) < began[process] for process in later)

    return next(filter(explains, count(1)))
