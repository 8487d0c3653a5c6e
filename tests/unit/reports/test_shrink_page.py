"""The list of everything that happened in a shrunk run."""

from __future__ import annotations

from reprise.cluster.crash_points import point_phrase
from reprise.harness.history.operation import Operation
from reprise.reports.shrink_page import run_events


def test_a_fault_is_one_line_with_what_it_did() -> None:
    """Both ends of a fault are told together, without the parts of its value that are empty; one
    that never ended too.
    """
    point = {"targets": [], "point": "eng.after_resolve", "stall_ns": 0, "nth": 1}
    ends = [
        ("crash-point", point, 1),
        ("crash-point", point, 5),
        ("resume", None, 5),
        ("resume", {"nodes": ["n1", "n2"]}, 6),
        ("heal", None, 7),
        ("heal", {}, 8),
        ("start", None, 9),
    ]
    history = [
        Operation(process=-1, type="info", f=f, value=value, time_ns=ms * 1_000_000)
        for f, value, ms in ends
    ]
    history.insert(1, Operation(process=0, f="read", time_ns=2_000_000))

    lines = run_events(history, [])

    assert [(line.at, line.text) for line in lines] == [
        ("0.001 s", f"crash-point at {point_phrase('eng.after_resolve')}, nth 1"),
        ("0.002 s", "read invoked"),
        ("0.005 s", "resume nodes n1 n2"),
        ("0.007 s", "heal"),
        ("0.009 s", "start"),
    ]
