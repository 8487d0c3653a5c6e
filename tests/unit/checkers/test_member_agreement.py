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


def check(*comparisons, first=None):
    trace = [first or listed(RIGHT), *comparisons]
    return MemberAgreement().check(SimpleNamespace(trace=trace, is_cut_off=False))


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


def test_the_only_node_with_the_right_list_is_not_blamed():
    """The finding names it by both of its names."""
    [found] = check(listed(["n1", "n2", "n3"], n3=RIGHT)).evidence

    assert not found.get("node")
    assert found["what"].endswith(f"but n3, now n3new1, lists {RIGHT}")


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
    """That holds for the first comparison after a fault too."""
    verdict = check(listed(entries))

    [found] = verdict.evidence
    assert (verdict.valid, found["invariant"]) == (False, "members-are-right")
    assert words in found["what"]


def test_a_node_that_gives_no_list_keeps_the_run_from_passing():
    """The others agree."""
    verdict = check(listed(RIGHT, silent={"n2": "timed out"}))

    assert (verdict.valid, verdict.facts["member_comparisons"]) == ("unknown", 0)


ALONE = listed([], n1=["n1"], n2=["n2"], n3=["n3new1"])


def test_lists_that_are_wrong_from_the_start_are_a_finding():
    """Each node lists only itself."""
    [found] = check(ALONE, first=ALONE).evidence

    assert found["invariant"] == "members-agree"


@pytest.mark.parametrize("first", [ALONE, listed([]), listed([], dict.fromkeys(MEMBERS, "busy"))])
def test_a_first_look_that_fails_needs_a_later_one_that_is_right(first):
    """The nodes of a new cluster may need time to know each other."""
    assert check(first=first).valid == "unknown"
    assert check(listed(RIGHT), first=first).facts["member_comparisons"] == 1
    assert check(listed(RIGHT), first=first).valid is True


def test_a_method_that_never_lists_a_node_is_no_finding_and_no_pass():
    """It may return the elements of a set."""
    verdict = check(listed(["4"], n2=["4", "5"]), first=listed([]))

    assert verdict.valid == "unknown"
    assert "give it another name" in verdict.evidence[0]["what"]
