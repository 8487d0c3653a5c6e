"""Findings are ordered by what they mean, and grouped by kind."""

from named_checkers import with_traits

from reprise.harness.checkers.finding_order import finding_kinds, summary


def checker(*evidence, valid=False):
    return {"valid": valid, "evidence": list(evidence)}


def kinds_of(checkers):
    return finding_kinds(with_traits(checkers))


def found(invariant, time_ns=0, **fields):
    return {"invariant": invariant, "what": f"{invariant} broke", "time_ns": time_ns, **fields}


def test_what_clients_lost_comes_first_and_each_failing_checker_is_listed():
    """A flood of findings by one checker hides no other checker."""
    kinds = kinds_of(
        {
            "raft": checker(found("R1", 1), found("R2", 2)),
            "agreement": checker(*(found("I6", at) for at in range(99))),
            "stats": checker(found("stimulus"), valid="unknown"),
            "set": checker(found("I22", 9)),
        }
    )
    assert [(kind.first["checker"], len(kind.others)) for kind in kinds] == [
        ("set", 0),
        ("agreement", 98),
        ("raft", 0),
        ("raft", 0),
        ("stats", 0),
    ]


def test_the_decision_that_broke_a_rule_comes_before_what_followed():
    """The earliest finding in the nodes is nearest to the cause, whichever checker has it."""
    kinds = kinds_of(
        {
            "agreement": checker(found("I6", 9)),
            "raft": checker(found("election safety", 5), found("election by quorum", 5)),
            "liveness": checker(found("L2", 1)),
        }
    )
    assert [kind.first["invariant"] for kind in kinds] == [
        "election by quorum",
        "I6",
        "L2",
        "election safety",
    ]


def test_all_that_follows_from_a_divergence_is_one_kind():
    """A wrong snapshot of a state that differed before is no finding of its own."""
    [kind] = kinds_of({"agreement": checker(found("I25", 7), found("I6", 3))})
    assert (kind.first["time_ns"], kind.others[0]["invariant"]) == (3, "I25")


def test_a_summary_is_one_sentence():
    """The first line of a long finding, unless it has a summary."""
    assert (
        summary({"what": "no order explains these:\nread 1\nread 2"}) == "no order explains these"
    )
    assert summary({"what": "long", "summary": "n1 answered late"}) == "n1 answered late"


def test_causes_come_before_consequences_and_these_before_doubts():
    """A consequence is later than even the second cause of a checker."""
    kinds = kinds_of(
        {
            "set": checker(found("a remark"), valid=True),
            "bank": checker(found("a doubt"), valid="unknown"),
            "rejoin": checker(found("follows", is_consequence=True)),
            "errors": checker(found("first", 1), found("second", 2)),
        }
    )
    order = ["first", "second", "follows", "a doubt", "a remark"]
    assert [kind.first["invariant"] for kind in kinds] == order


def test_the_cut_of_a_run_comes_before_what_it_left_untested():
    """It is the reason."""
    untested = checker(found("stimulus"), valid="unknown")
    kinds = kinds_of({"set": untested, "budget": untested})
    assert [kind.first["checker"] for kind in kinds] == ["budget", "set"]
