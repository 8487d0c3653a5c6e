"""A stored run of a system that is made by hand: an element is lost, with any faults and logs."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.trace import Event, Fault, Stopped, WorkLost
from reprise.cluster.worlds.activity import ACTIVITY, ActivityRecord, ActivityWriter
from reprise.cluster.worlds.log_times import LOG, TIMES, LogMarks
from reprise.cluster.worlds.system.node import started
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.objects.set_full import SetFull
from reprise.harness.checkers.run.circumstances import WithCircumstances
from reprise.harness.history.operation import Operation
from reprise.harness.run_result import RunResult
from reprise.harness.store import RunFolder

MS = 1_000_000
NODES = ("n1", "n2", "n3")
Call = tuple[int, int, str, str, Any]
"""Invocation and completion in ms, node, function and value."""
LOSS: Sequence[Call] = (
    (1, 2, "n1", "add", 1),
    (100, 110, "n1", "add", 7),
    (200, 210, "n2", "read", [1, 7]),
    (500, 510, "n3", "read", [1]),
    (900, 910, "n1", "read", [1]),
)


def fault(ms: int, action: str, target: str = "") -> Event:
    node = target if target in NODES else ""
    return Fault(at_ns=ms * MS, node=node, incarnation=0, action=action, target=target)


def crash(ms: int, until_ms: int, node: str, cause: str = "kill", number: int = 1) -> list[Event]:
    """The end of process `number` and the next start; a power loss takes changes of ``log``."""
    place = {"at_ns": ms * MS, "node": node, "incarnation": number}
    lost = [WorkLost(**place, files=(("log", 0, 9),), names=())] if cause == "power" else []
    start = msgspec.structs.replace(started(node, number + 1), at_ns=until_ms * MS)
    return [Stopped(**place, cause=cause, exit_code=-9), *lost, start]


def stored_run(
    path: Path, calls: Sequence[Call] = LOSS, events: Sequence[Event] = (), world: str = "local"
) -> RunFolder:
    """Judge `calls` as a set, and store the run."""
    ends = [
        Operation(process=process, type=kind, f=f, time_ns=ms * MS, **more)
        for process, (begin, end, node, f, value) in enumerate(calls)
        for kind, ms, more in (
            ("invoke", begin, {"value": value if f == "add" else None}),
            ("ok", end, {"value": value, "node": node}),
        )
    ]
    ends.sort(key=lambda operation: operation.time_ns)
    history = [
        msgspec.structs.replace(operation, index=index) for index, operation in enumerate(ends)
    ]
    trace = sorted([*(started(node, 1) for node in NODES), *events], key=lambda event: event.at_ns)
    run = Run(nodes=NODES, history=history, trace=trace, options={}, final_state={})
    verdict = msgspec.to_builtins(WithCircumstances(SetFull()).check(run))
    folder = RunFolder(path)
    folder.write_scenario("")
    folder.history.write_bytes(msgspec.json.Encoder().encode_lines(history))
    folder.write_trace(trace)
    about = {"system": "mine", "world": world, "nodes": NODES, "checkers": {"set": verdict}}
    folder.write_results(RunResult.from_json({**verdict, **about}))
    return folder


def write_logs(run: RunFolder, logs: Mapping[str, Sequence[tuple[float, bytes]]]) -> None:
    """Give nodes logs whose parts were written at these times, in ms."""
    for node, parts in logs.items():
        marks = LogMarks()
        with (run.node(node) / LOG).open("wb") as log:
            for ms, data in parts:
                marks.add(log.tell(), round(ms * MS))
                log.write(data)
            (run.node(node) / TIMES).write_bytes(marks.encoded(log.tell(), 0))


def write_activity(run: RunFolder, records: Sequence[ActivityRecord], **limit: int) -> None:
    writer = ActivityWriter(**limit)
    for record in records:
        writer.add(record)
    (run.path / ACTIVITY).write_bytes(writer.encoded(0))
