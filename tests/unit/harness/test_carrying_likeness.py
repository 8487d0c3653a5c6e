"""The similarity of two runs depends on their events, not on the times."""

from __future__ import annotations

from reprise.cluster.trace import HitPoint, RoleChanged
from reprise.commands.campaign.cross_world.similarity import main_events, similarity_of
from reprise.harness.history.operation import NEMESIS, Operation

_HISTORY = [
    Operation(time_ns=1, process=NEMESIS, type="info", f="transfer"),
    Operation(time_ns=2, process=NEMESIS, type="info", f="transfer"),
    Operation(time_ns=3, process=NEMESIS, type="info", f="kill"),
    Operation(time_ns=4, process=NEMESIS, type="info", f="kill"),
    Operation(time_ns=5, f="add"),
    Operation(time_ns=9, f="add", type="ok"),
]
_TRACE = [
    RoleChanged(
        at_ns=0, node="n1", incarnation=1, role="leader", term=1, last_index=0, last_term=0
    ),
    RoleChanged(
        at_ns=0, node="n2", incarnation=1, role="follower", term=1, last_index=0, last_term=0
    ),
    HitPoint(
        at_ns=7,
        node="n1",
        incarnation=1,
        point="wal.after_fsync",
        action="kill",
        index=1,
        opcode=0,
        role="leader",
    ),
]


def test_main_events_are_in_order() -> None:
    """Faults, leaders, strikes and ends of operations; not what was prepared, and no steps down."""
    assert main_events(_HISTORY, _TRACE) == [
        "n1 leads",
        "fault kill",
        "kill of a leader at the point where a log frame has just become durable (wal.after_fsync)",
        "add ok",
    ]


def test_similarity_is_the_share_of_common_events() -> None:
    """The same events are wholly alike, another not at all, half of one two thirds."""
    events = main_events(_HISTORY, _TRACE)

    assert similarity_of(events, events) == 1.0
    assert similarity_of(events, ["add fail"]) == 0.0
    assert similarity_of(events, events[:2]) == 2 * 2 / 6
