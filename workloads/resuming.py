"""Let a built-in workload continue the history of an earlier run, as if all nodes had crashed in
it. Pure.

A run on a *crash state* starts its nodes on the disks that a crash at one moment of a recorded run
could have left. So the recorded history is cut at that moment, and replayed to the client, which
then knows what to read back. `NewWrites` generates further writes that overwrite nothing of it.
"""

from __future__ import annotations

import types
from bisect import bisect_right
from collections.abc import Callable, Coroutine, Sequence
from itertools import count
from typing import Any, Final, cast

from msgspec.structs import replace

from reprise.cluster.requests import Reply, ok, refused, unknown
from reprise.cluster.trace import Event, Fault, Stopped
from reprise.cluster.worlds.world import World
from reprise.harness.checkers.run.cut_off import pending_operations
from reprise.harness.generator import (
    SECOND_NS,
    Generator,
    Generatorish,
    delay,
    limit,
    numbered,
    phases,
    time_limit,
    until_ok,
)
from reprise.harness.history.operation import NEMESIS, SPARE_DELETE, SPARE_WRITE, Operation
from reprise.harness.history.request_ids import first_of
from reprise.harness.runner.test import Test
from reprise.harness.runner.timeouts import ClientTimeouts
from reprise.workloads.system_client import SystemClient

_UNUSED: Final = 900_000_000
"""Above the keys and values of any load, and below those of `workloads.stuck_keys`."""
_KEYS: Final = 8
"""New writes take turns at so many keys, or those of different clients would conflict."""
_NEW_WRITES: Final[dict[str, Callable[[int], Generatorish]]] = {
    "append": lambda number: {
        "f": "txn",
        "value": [["append", 99_999 - number % _KEYS, _UNUSED + number]],
    },
    "counter": lambda _: {"f": "add", "value": 1},
    "repeat": lambda number: {"f": "add", "value": first_of(_UNUSED // 10 + number)},
    "set": lambda number: {"f": "add", "value": _UNUSED + number},
    "queue": lambda number: {"f": "enqueue", "value": _UNUSED + number},
    "register": lambda number: {
        "f": "write",
        "value": [f"r{99_999 - number % _KEYS}", _UNUSED + number],
    },
}
"""For each workload, a write that overwrites nothing of the recorded history."""
RESUMABLE: Final = tuple(_NEW_WRITES)
"""The best first: lists and counters show both a lost write and one that is applied twice."""
_SPARES, _SPARES_READ = (SPARE_WRITE, SPARE_DELETE), 5
"""Only the newest spare keys are read back. The older ones are for the comparison of replicas."""
_AGAIN_NS: Final = SECOND_NS // 10
_FURTHER_WRITES, _FURTHER_NS = 110, 3 * SECOND_NS
"""A few more than the threshold for snapshots that the manual advises."""
_CRASHED: Final = "crash: all nodes crashed before the answer"


def cut_history(history: Sequence[Operation], at_ns: int) -> list[Operation]:
    """Return `history` until `at_ns`. The operations that were pending then end as unknown."""
    kept = history[: bisect_right(history, at_ns, key=lambda event: event.time_ns)]
    unanswered = [
        replace(
            operation,
            type="info",
            time_ns=at_ns,
            error="" if operation.process == NEMESIS else _CRASHED,
        )
        for operation in pending_operations(kept)
    ]
    return [*kept, *unanswered]


class NewWrites:
    """The writes of `workload` after a crash. No two have the same value."""

    def __init__(self, workload: str, timeouts: ClientTimeouts) -> None:
        self._write, self._timeouts = _NEW_WRITES[workload], timeouts
        self._firsts = count(0, 100_000)

    def until_one_succeeds(self, limit_ns: int) -> Generator:
        """Before that, nodes may not have replayed their logs."""
        return time_limit(limit_ns, until_ok(delay(_AGAIN_NS, self._writes())))

    def further_load(self, history: Sequence[Operation]) -> Generator:
        """Write until a snapshot is due, and delete the spare keys that `history` has left."""
        last = {
            operation.value[0]: (operation.f, operation.type)
            for operation in history
            if operation.f in _SPARES
        }
        left = [key for key in last if last[key] != (SPARE_DELETE, "ok")]
        deletes = [{"f": SPARE_DELETE, "value": [key]} for key in left]
        return phases(time_limit(_FURTHER_NS, limit(_FURTHER_WRITES, self._writes())), deletes)

    def _writes(self) -> Generator:
        return numbered(
            lambda number: None if self._timeouts.is_hopeless else self._write(number),
            next(self._firsts),
        )


def recall(test: Test, history: Sequence[Operation], trace: Sequence[Event]) -> None:
    """Let the client of `test` carry out `history` again, and give it the recorded answers.

    It then knows what it has to read back, and which nodes serve, just as if it had made that
    history itself.
    """
    past, faults = (
        _Past(test.nodes),
        [event for event in trace if isinstance(event, Fault | Stopped)],
    )
    spares = dict.fromkeys(event.value[0] for event in history if event.f in _SPARES)
    newest_spares = [*spares][-_SPARES_READ:]
    clients: dict[int, SystemClient] = {}
    pending: dict[int, Coroutine[Any, Any, Operation]] = {}
    for event in history:
        process = event.process
        if process == NEMESIS or (event.f in _SPARES and event.value[0] not in newest_spares):
            continue
        past.faults = [fault for fault in faults[:1] if fault.at_ns <= event.time_ns]
        if process not in clients:
            opened = test.client.open(cast("World", past), test.nodes[0], process)
            clients[process] = _finish(opened, None)
        if event.type == "invoke":
            pending[process] = clients[process].invoke(event)
            pending[process].send(None)
        else:
            clients[process].go_to(event.node or test.nodes[0])
            _finish(pending.pop(process), _reply_of(event))


def _reply_of(completion: Operation) -> Reply:
    if completion.type == "ok":
        return ok(completion.value if completion.f in ("txn", "dequeue") else None)
    return (refused if completion.type == "fail" else unknown)(completion.error_code, "")


def _finish(call: Coroutine[Any, Any, Any], reply: Reply | None) -> Any:
    """Give `call` its `reply`, refuse its other requests, and return its result."""
    try:
        while True:
            call.send(reply)
            reply = refused("past", "the history does not have this answer")
    except StopIteration as end:
        return end.value


class _Past:
    """As much of a world, and of its connections, as a client under load needs."""

    def __init__(self, nodes: Sequence[str]) -> None:
        self.nodes = nodes
        self.faults: Sequence[Event] = ()

    def connect(self, _node: str) -> _Past:
        return self

    @types.coroutine
    def invoke(self, *_request: object) -> Any:
        """Wait for the reply that `_finish` sends."""
        return (yield)

    def now_ns(self) -> int:
        return 0

    def trace(self) -> Sequence[Event]:
        return self.faults

    async def sleep(self, _duration_ns: int) -> None:
        """Take no time."""

    def close(self) -> None:
        """Nothing is open."""
