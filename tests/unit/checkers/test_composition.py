"""Every checker is heard, whatever its name and whatever it returns."""

import msgspec
import numpy as np
import pytest
from cheating_store import Store, run_store
from memory_system import InMemory
from named_checkers import with_traits

import reprise
from reprise.commands.campaign.systems.services import excusing_exits
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.checkers.composition import compose_checkers
from reprise.harness.checkers.evidence import finding, obstructed, untested
from reprise.harness.checkers.run.joint import ForEachWorkload
from reprise.harness.checkers.run.stats import Stats
from reprise.harness.checkers.stored_traits import stored_traits
from reprise.harness.errors import UserMistake
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.records.failure_cause import signatures_of
from reprise.harness.verdict import judge, results, safety_checkers
from reprise.reports.findings import FindingContext, cards
from reprise.reports.guarantees import guarantees
from reprise.workloads.on_systems import ANY_METHODS, ON_SYSTEMS, RunClients, on_system

RUN = Run(nodes=("n1",), history=[], trace=[], options={}, final_state={})
BROKEN = Verdict(valid=False, evidence=[finding("any", "unique", "ticket 1 repeats")])


class Says:
    """A user's checker."""

    def __init__(self, name, verdict, **traits):
        self.name, self.verdict = name, verdict
        if traits:
            self.traits = reprise.Traits(**traits)

    def check(self, run):
        return self.verdict


def judged(*checkers, run=RUN, errors=0):
    facts = {"harness_errors": errors}
    return results(judge(compose_checkers(checkers), run, stimuli={}, harness_facts=facts))


def on_a_system(*checkers):
    own = reprise.Workload(name="own", generator=None, checkers=checkers)
    rest = {"promise": "", "timeout_ns": 1, "first_start_ns": 0, "nodes": 1}
    return on_system(own, ANY_METHODS, clients=RunClients(), **rest)[0].checkers


@pytest.mark.parametrize(
    "name", [*(checker.name for checker in on_a_system()), "harness", "stimuli"]
)
def test_a_users_checker_with_one_of_our_names_is_heard_beside_ours(name):
    """Its promise is not taken from its name either."""
    found = judged(*on_a_system(Says(name, BROKEN)))

    assert signatures_of(found) == [f"{name} (2): unique"]
    assert not found.checkers[name].user_defined


def test_a_system_that_may_exit_keeps_a_users_checker_called_errors():
    """Only our own steps aside."""
    checkers = excusing_exits(on_a_system(Says("errors", BROKEN)), InMemory(), 1)

    assert judged(*checkers).valid is False


def test_checkers_of_one_name_keep_their_verdicts_and_their_facts():
    """Our fact keeps its name, although it comes last."""
    passes = [Says("most", Verdict(valid=True, facts={"operations": n})) for n in (1, 2)]

    found = judged(Says("most", BROKEN), *passes, Stats())

    assert [found.checkers[name].valid for name in ("most", "most (2)")] == [False, True]
    assert [found.facts[f"operations{n}"] for n in ("", " (2)", " (3)")] == [{}, 1, 2]


@pytest.mark.parametrize(
    "evidence",
    [
        [],
        None,
        "a text",
        ["a text"],
        {"what": "no list"},
        [{"ticket": 3}],
        [{"what": 7, "invariant": ["a"], "message": {}, "checker": None}],
        [{"what": "x", "invariant": "stimulus"}],
        [{"what": "x", "time_ns": "late", "group": "admins", "index": [1], "times": [1, 2]}],
        [{"what": "x", "operations": 3, "node": 1, "rows": [{"id": 1}], "steps": [{"a": 1}]}],
        [{"what": "x", "operations": [{"f": 1, "time_ns": "x"}], "contradicts": None}],
        [{"what": "\udc80", "seen": {(1, 2): {b"a", 1}}, "operations": [Operation(f="take")]}],
    ],
)
def test_any_evidence_gives_a_cause_that_can_be_stored_and_shown(evidence):
    """So do any facts."""
    facts = {"gap": None, 1: np.int64(2), "rate": float("nan"), "kind": np.ndarray, "it": object()}

    found = judged(Says("own", Verdict(valid=False, facts=facts, evidence=evidence)))

    assert msgspec.json.decode(msgspec.json.encode(found.as_json())) == found.as_json()
    assert (found.facts["1"], found.facts["gap"], len(signatures_of(found))) == (2, None, 1)
    assert cards(found.evidence, FindingContext(history=[], trace=[]))[0].checker == "own"


def test_findings_without_a_rule_are_told_apart_by_their_words():
    """Their numbers do not count."""
    evidence = [{"what": f"ticket {text}"} for text in ("1 repeats", "22 repeats", "3 is void")]

    assert signatures_of(judged(Says("own", Verdict(valid=False, evidence=evidence)))) == [
        "own: violation (ticket N repeats)",
        "own: violation (ticket N is void)",
    ]


@pytest.mark.parametrize("checker", [len, Says("own", BROKEN, promise="speed")])
def test_what_is_no_checker_is_refused_before_the_run(checker):
    """It is the user's mistake."""
    with pytest.raises(UserMistake, match="checker"):
        compose_checkers([checker])


def test_a_users_checker_judges_part_of_a_history_only_if_it_says_so():
    """Neither its name nor a base class of ours says that for it."""

    class Stricter(reprise.SetFull):
        pass

    checkers = [Stricter(), Says("bank", BROKEN), Says("early", BROKEN, judges_part=True)]

    assert [checker.name for checker in safety_checkers(compose_checkers(checkers))] == ["early"]


@pytest.mark.slow
@pytest.mark.parametrize("workload", [name for name in ON_SYSTEMS if name.isalpha()])
def test_wrong_data_is_found_in_a_run_that_is_cut_off(workload):
    """The checker of each workload judges a part."""
    _, run = run_store(Store("invents"), workload)
    best = ON_SYSTEMS[workload][0]

    checkers = safety_checkers([best.checker(best.promise)])

    assert judged(*checkers, run=msgspec.structs.replace(run, is_cut_off=True)).valid is False


@pytest.mark.slow
def test_results_without_traits_are_read_like_those_with_them():
    """Earlier releases stored none."""
    workloads = "append+bank+counter+lock+register+set+watch"
    new = results(run_store(Store("honest"), workloads)[0])
    # These checkers are younger than the stored traits.
    younger = ("read-back", "last values", "writes", "accounts", "client", "replies")
    new = new.replace(
        checkers={name: new.checkers[name] for name in new.checkers if name not in younger}
    )
    old = {name: {"valid": True, "facts": checker.facts} for name, checker in new.checkers.items()}

    assert guarantees([new.replace(checkers=with_traits(old))]) == guarantees([new])
    for name, checker in new.checkers.items():
        assert (
            stored_traits(name, with_traits(old)[name]).promise
            == stored_traits(name, checker).promise
        )


def test_the_worst_workload_counts_and_each_that_fails_is_named():
    """The first one passes."""

    class NeedsOperations:
        name = "serves"

        def check(self, run):
            return Verdict(valid=True) if run.history else BROKEN

    run = msgspec.structs.replace(RUN, history=[Operation(f="bank/read")])

    verdict = ForEachWorkload(NeedsOperations(), ("bank", "lock", "set")).check(run)

    assert verdict.valid is False
    assert [found["workload"] for found in verdict.evidence] == ["lock", "set"]


@pytest.mark.parametrize(
    ("checker", "errors", "blocks"),
    [
        (Says("own", untested("own", {}, "nothing was read")), 0, False),
        (Says("own", Verdict(valid="unknown")), 0, False),
        (Says("own", Verdict(valid="unknown"), time_may_settle=False), 0, True),
        (Says("own", obstructed("own", {}, "all reads fail")), 0, True),
        (Says("own", "no verdict"), 0, True),
        (Says("own", Verdict(valid=True)), 1, True),
    ],
)
def test_only_a_run_in_which_too_little_happened_may_be_replaced(checker, errors, blocks):
    """Too little has happened for another checker in each of these."""
    found = judged(checker, Stats(), errors=errors)

    assert (found.blocks_pass, found.needs_more_time) == (blocks, not blocks)


def test_a_history_that_was_too_hard_to_check_is_not_replaced():
    """The violation may be in it."""
    gave_up = CheckerResult(evidence=[finding("linearizable", "linearizability", "")])

    found = judged().replace(checkers={"linearizable": gave_up})

    assert (found.blocks_pass, found.needs_more_time) == (False, False)


@pytest.mark.parametrize(
    ("between", "limit_ns", "blocks"),
    [("await-service", 10, True), ("await-service", 11, False), ("kill", 10, False)],
)
def test_writes_that_fail_for_the_whole_timeout_lack_no_time(between, limit_ns, blocks):
    """Unless a fault lies between them."""
    history = [
        Operation(f="write", time_ns=0),
        Operation(f=between, process=NEMESIS, type="info", time_ns=5),
        Operation(f="write", type="fail", time_ns=10),
    ]

    found = judged(Stats((), limit_ns), run=msgspec.structs.replace(RUN, history=history))

    assert found.blocks_pass is blocks


@pytest.mark.slow
@pytest.mark.parametrize(("workload", "method"), [("set", "elements"), ("register", "write")])
def test_a_store_that_stays_unreadable_or_unwritable_gets_no_second_try(workload, method):
    """The reads of the set have never worked; the writes work until the restart."""

    class Refusing(Store):
        def answer(self, now_ns, called, arguments):
            if called == method and (method == "elements" or now_ns > 700_000_000):
                raise reprise.Fail("no")
            return super().answer(now_ns, called, arguments)

    options = {"read_percent": 0} if workload == "set" else {"cas_percent": 0}
    found = results(run_store(Refusing("honest"), workload, **options)[0])

    assert found.valid is False or found.blocks_pass


def test_a_second_checker_of_ours_keeps_its_traits():
    """Only its name changes."""
    twice = compose_checkers([reprise.SetFull(), reprise.SetFull()])

    assert [checker.name for checker in safety_checkers(twice)] == ["set", "set (2)"]


def test_a_users_checker_called_budget_does_not_cut_its_run_off():
    """Ours of that name does."""
    assert not judged(Says("budget", BROKEN)).is_cut_off
