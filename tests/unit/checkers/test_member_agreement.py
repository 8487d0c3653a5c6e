"""The lists of members must agree with each other, and with the changes that were made."""

from types import SimpleNamespace

import pytest

from reprise.cluster.trace import Identity, MembersListed
from reprise.harness.checkers.run.member_agreement import MemberAgreement

MEMBERS = {
    "n1": Identity("n1", "10.77.0.1"),
    "n2": Identity("n2", "10.77.0.2"),
    "n3": Identity("n3new1", "10.77.0.31"),
}
RIGHT = ["n1", "n2", "n3new1"]


def listed(entries, silent=None, **of_nodes):
    """Return a comparison after the replacement of n3, in which nodes list these `entries`."""
    silent = silent or {}
    lists = {node: of_nodes.get(node, entries) for node in MEMBERS if node not in silent}
    former = [Identity("n3", "10.77.0.3")]
    return MembersListed(
        node="", incarnation=0, members=MEMBERS, former=former, lists=lists, silent=silent
    )


def check(*comparisons):
    return MemberAgreement().check(SimpleNamespace(trace=comparisons))


@pytest.mark.parametrize(
    "entries",
    [RIGHT, ["10.77.0.1:80", "10.77.0.2:80", "http://10.77.0.31"], ["7", "8", "n1 voter"]],
)
def test_names_addresses_and_ids_of_the_members_pass(entries):
    """A former name or address that begins a present one is not taken for that."""
    verdict = check(listed(entries))

    assert (verdict.valid, verdict.facts["member_comparisons"]) == (True, 1)


def test_a_node_with_another_list_is_named():
    """The other two outvote it."""
    [found] = check(listed(RIGHT, n2=["n1", "n2"])).evidence

    assert (found["invariant"], found["node"]) == ("members-agree", "n2")


@pytest.mark.parametrize(
    ("entries", "words"),
    [
        ([*RIGHT, "n3"], "although n3 at 10.77.0.3 is no member any more"),
        (["n1", "n2", "n3new1 10.77.0.3:80"], "although n3 at 10.77.0.3 is no member any more"),
        (["n1", "n2"], "without the member n3new1"),
        (["n1", "n2", "n2"], "without the member n3new1"),
        (["5", "6", "7", "8"], "but the cluster has 3 members"),
        ([], "without the member n1"),
    ],
)
def test_a_wrong_list_is_a_finding_although_all_nodes_agree(entries, words):
    """An earlier answer has shown that the method lists members."""
    verdict = check(listed(RIGHT), listed(entries))

    [found] = verdict.evidence
    assert (verdict.valid, found["invariant"]) == (False, "members-are-right")
    assert words in found["what"]


def test_a_node_that_gives_no_list_keeps_the_run_from_passing():
    """The others agree."""
    verdict = check(listed(RIGHT, silent={"n2": "timed out"}))

    assert (verdict.valid, verdict.facts["member_comparisons"]) == ("unknown", 0)


def test_answers_that_are_not_about_members_are_not_judged():
    """They may be the elements of a set."""
    verdict = check(listed(["4"], n2=["4", "5"]))

    assert verdict.valid is True
    assert (verdict.facts["member_comparisons"], verdict.facts["answers_without_members"]) == (0, 1)
