"""A look at the nodes survives refused requests, and does not take silence for an answer."""

import asyncio

from reprise.cluster.requests import Reply
from reprise.cluster.trace import Identity, MembersListed
from reprise.harness.checkers.run.member_agreement import is_right
from reprise.harness.runner.member_lists import _with_answers
from reprise.harness.runner.node_states import _look

NODES = ["n1", "n2", "n3"]
DUE = MembersListed(
    node="", incarnation=0, members={node: Identity(node, "") for node in NODES}, former=[]
)
BUSY, RIGHT = Reply("refused", message="busy"), Reply("ok", NODES)


class Node:
    """Gives these replies in turn."""

    def __init__(self, *replies):
        self._replies = iter(replies)

    async def invoke(self, *_request):
        return next(self._replies)


def lists_after(rounds, **nodes):
    found = DUE
    for _ in range(rounds):
        found = asyncio.run(_with_answers(found, nodes, 1))
    return found


def test_the_nodes_need_not_list_their_members_in_one_round():
    """In each round another one refuses."""
    found = lists_after(2, n1=Node(BUSY, RIGHT), n2=Node(RIGHT, BUSY), n3=Node(RIGHT, RIGHT))

    assert is_right(found)


def test_a_wrong_list_does_not_stand():
    """Its node may learn of a member later."""
    late = Node(Reply("ok", ["n1"]), RIGHT)

    assert is_right(lists_after(2, n1=late, n2=Node(RIGHT, RIGHT), n3=Node(RIGHT, RIGHT)))


def test_none_is_no_list_of_members():
    """Go encodes an empty slice so."""
    found = lists_after(1, n1=Node(RIGHT), n2=Node(Reply("ok", None)), n3=Node(RIGHT))

    assert [*found.silent] == ["n2"]


def test_a_single_look_at_the_replicas_asks_again_after_a_refusal():
    """A node that has answered is asked once."""
    replies = asyncio.run(_look({"n1": Node(BUSY, BUSY, RIGHT), "n2": Node(RIGHT)}))

    assert replies == {"n1": RIGHT, "n2": RIGHT}
