"""What the operator of MySQL's Group Replication does with a server that is in no group."""

from __future__ import annotations

import pytest

from reprise.cluster.systems.mysql_group_replication import MemberState, next_step


def server(address: str, transactions: int = 0, **members: str) -> MemberState:
    """A server that sees members in these states."""
    return MemberState(
        address, {name: (state, "") for name, state in members.items()}, transactions
    )


@pytest.mark.parametrize(
    ("others", "step"),
    [
        ([server("b", 9), server("c", 7)], "begin"),
        ([server("b", 9), server("c", 10)], ""),
        ([server("b", 9), None], ""),
        ([server("b", 9, b="ERROR"), server("c", 7)], "begin"),
        ([server("b", 9, b="ONLINE"), None], "join"),
        ([server("b", 9, b="ONLINE", c="UNREACHABLE"), None], ""),
        ([server("b", 9, b="ONLINE", a="UNREACHABLE"), server("c", 7)], ""),
        ([server("b", 9, b="RECOVERING"), server("c", 7)], ""),
    ],
    ids=[
        "it has the most transactions",
        "another has more",
        "one that does not answer may have more",
        "another has left its group",
        "there is a group",
        "the group has lost a member, perhaps its majority",
        "the group has not noticed that it is gone",
        "another is joining a group",
    ],
)
def test_a_server_joins_a_group_or_begins_one_if_nothing_can_be_lost(
    others: list[MemberState | None], step: str
) -> None:
    """Two groups, or one without the newest transactions, would lose what was acknowledged."""
    assert next_step(server("a", 9), others) == step


def test_a_member_stays_in_its_group() -> None:
    """Also while it cannot reach the others."""
    assert next_step(server("a", a="ONLINE", b="UNREACHABLE"), [None]) == ""
