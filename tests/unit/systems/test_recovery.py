"""Whether a system served again after the last fault, and what is said when it did not."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from reprise.cluster.trace import Fault
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.recovery import Recovery
from reprise.harness.history.operation import NEMESIS, Operation

SECOND_NS = 1_000_000_000


def history(
    error: str, worked: str = "read", behind: dict[str, str] | None = None
) -> list[Operation]:
    """A success of `worked`, a kill, and reads that fail with `error` for twenty seconds
    after it.
    """
    nemesis: dict[str, Any] = {"process": NEMESIS, "type": "info", "time_ns": SECOND_NS}
    events = [
        Operation(f=worked),
        Operation(f=worked, type="ok"),
        Operation(f="start", **nemesis),
        Operation(f="catch-up", value={"behind": behind or {}}, **nemesis),
    ]
    for second in range(2, 22):
        read: dict[str, Any] = {"process": 0, "f": "read", "time_ns": second * SECOND_NS}
        events += [Operation(**read), Operation(**read, type="fail", error=error)]
    return events


REFUSED = "no client: refused"


@pytest.mark.parametrize(
    ("seen", "valid", "what"),
    [
        (history(REFUSED), False, f"did not recover after the last fault: .*{REFUSED}"),
        (history(REFUSED, "write", {"n1": "it is down"}), False, "did not recover"),
        (history("KeyError", "write"), "unknown", "never succeeded; check the client: KeyError"),
        (history("the client raised NameError: x"), "unknown", "does not work: .*NameError: x"),
    ],
)
def test_a_system_that_never_serves_again_is_invalid(
    seen: list[Operation], valid: Any, what: str
) -> None:
    """Unless it may be the client that does not work: then nothing is known about the system."""
    run = Run(nodes=("n1",), history=seen, trace=[], options={}, final_state={})

    verdict = Recovery().check(run)

    assert verdict.valid == valid
    with pytest.raises(AssertionError, match=what):
        raise AssertionError(verdict.evidence[0]["what"])


@pytest.mark.parametrize(
    ("at_first", "trace", "until_s", "valid"),
    [
        ("n1 n2", [], 22, False),
        ("n1", [], 22, True),
        ("n1 n2", [], 10, True),
        ("n1 n2", [Fault(node="n2", incarnation=0, action="disk-flip", target="n2")], 22, True),
    ],
)
def test_a_node_must_serve_again_if_all_did_at_first(at_first, trace, until_s, valid) -> None:
    """Not a follower that always refuses, one that was asked only briefly, or one with damaged
    files.
    """
    events = []
    for node in at_first.split():
        events += [Operation(f="read"), Operation(f="read", type="ok", node=node)]
    events += [Operation(f="start", process=NEMESIS, type="info", time_ns=SECOND_NS)]
    for second in range(2, until_s):
        for node, kind in (("n1", "ok"), ("n2", "fail")):
            read = Operation(f="read", time_ns=second * SECOND_NS)
            events += [
                read,
                read.completed(kind, node=node, error=REFUSED if kind == "fail" else ""),
            ]
    events = [
        replace(event, time_ns=events[max(0, at - 1)].time_ns) if event.node else event
        for at, event in enumerate(events)
    ]
    run = Run(nodes=("n1", "n2"), history=events, trace=trace, options={}, final_state={})

    verdict = Recovery().check(run)

    assert verdict.valid is valid
    assert [found["what"][:23] for found in verdict.evidence] == ["n2 does not serve again"] * (
        not valid
    )
