"""Raft's rules for the events that a system prints: each catches its mistake, and none takes
correct Raft, a late line or a changed disk for one.
"""

import itertools
import re

import msgspec
import pytest

from reprise.cluster.raft_events import UNMATCHED_MAP
from reprise.cluster.raft_lines import events_in
from reprise.cluster.raft_maps import LogMap
from reprise.cluster.trace import Fault, Repaired, Reported, RestoreBegun
from reprise.cluster.worlds.system.node import started
from reprise.harness.checkers.acceptance import Acceptance
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.checkers.finding_order import finding_kinds
from reprise.harness.checkers.raft.logged_rules import LoggedRules
from reprise.harness.checkers.raft.logged_states import LoggedStates
from reprise.harness.checkers.raft.periods import Periods
from reprise.harness.checkers.stored_traits import as_stored
from reprise.harness.verdict import judge

NODES = ("n1", "n2", "n3")
CLUSTERS = dict.fromkeys(NODES, "system")


def run_of(script):
    """Each step is ``NODE KIND FIELD=JSON...``, ``NODE restart``, ``NODE garbled`` or a fault."""
    trace, events = [started(node, 1) for node in NODES], []
    incarnations = dict.fromkeys(NODES, 1)
    for at_ns, step in enumerate(filter(str.strip, script.split(";")), 1):
        node, kind, *fields = step.split()
        incarnations[node] += kind == "restart"
        who = {"at_ns": at_ns, "node": node, "incarnation": incarnations[node]}
        if kind == "restart":
            trace.append(msgspec.structs.replace(started(node, 0), **who))
        elif kind in ("restore", "repair"):
            trace.append({"restore": RestoreBegun, "repair": Repaired}[kind](**who))
        elif kind == "fault":
            trace.append(Fault(**who, action=fields[0], target=node))
        else:
            pairs = ['"{}":{}'.format(*field.split("=")) for field in fields]
            line = "{" + ",".join([f'"raft":"{kind}"', *pairs]) + "}" * (kind != "garbled")
            events += [Reported(**who, body=body) for _, body in events_in(line.encode())]
    return Run(nodes=NODES, history=[], trace=trace, raft_events=events, options={}, final_state={})


def findings(script, clusters=CLUSTERS):
    """Return the findings of both checkers."""
    run = run_of(script)
    verdicts = [checker(Periods(clusters)).check(run) for checker in (LoggedRules, LoggedStates)]
    assert not verdicts[0].facts["malformed_events"]
    assert [verdict.valid for verdict in verdicts] == [not each.evidence for each in verdicts]
    return [found for verdict in verdicts for found in verdict.evidence]


def causes(script):
    """Return the rules of the causes, each with its message."""
    found = [each for each in findings(script) if not each.get("is_consequence")]
    names = {"I6": "replicas-agree"}
    return [
        f"{names.get(each['invariant'], each['invariant'])} {each.get('message', '')}".strip()
        for each in found
    ]


ACKED = "n2 started; n2 acknowledged term=1 index=5; n1 committed index=5 term=1;"
ACKED_IN_TERM_3 = (
    "n2 started; n2 acknowledged term=3 index=5; n1 committed index=5 term=3 entry_term=3;"
)
THREE_APPLIED = (
    "n1 started applied=0 state=0; n1 applied index=1 state=7; n1 applied index=2 state=8;"
)
MISTAKES = [
    ("election safety", "n1 leader term=2; n2 leader term=2"),
    ("one vote per term", "n1 voted term=2 candidate=1; n1 restart; n1 voted term=2 candidate=2"),
    (
        "one vote per term",
        "n1 started; n1 voted term=2 candidate=1 synced=false; n1 voted term=2 candidate=2",
    ),
    (
        "vote for a newer log",
        "n1 voted term=3 candidate=2 last_index=4 last_term=2 candidate_index=9 candidate_term=1",
    ),
    ("election by quorum", "n1 leader term=2 by=[1,4] voters=[1,2,3]"),
    ("commit by quorum", "n1 committed index=5 by=[1,1] voters=[1,2,3]"),
    ("commit of an earlier term", "n1 committed index=5 term=4 entry_term=2 by=[1,2]"),
    ("leader completeness", "n1 committed index=5 term=1; n2 leader term=2 last_index=4"),
    (
        "leader completeness",
        (
            "n1 committed index=5 term=1; n2 started; n2 voted term=2 candidate=2 last_index=4;"
            "n2 leader term=2"
        ),
    ),
    (
        "leader completeness",
        "n1 committed index=5 term=2 entry_term=2; n2 leader term=3 last_index=5 last_term=1",
    ),
    (
        "leader append-only",
        (
            "n1 started; n1 leader term=2; n1 appended index=4 entry_term=2 term=2;"
            "n1 appended index=4 entry_term=2 term=2"
        ),
    ),
    (
        "log matching",
        "n1 appended index=4 entry_term=2 hash=1; n2 appended first=3 index=4 entry_term=2 hash=2",
    ),
    (
        "log matching",
        (
            "n1 appended first=1 index=2 entry_term=2; n2 appended index=2 entry_term=2 "
            "first=2 previous_term=1"
        ),
    ),
    ("state machine safety", "n1 applied index=4 hash=1; n2 applied index=4 hash=2"),
    ("state machine safety", "n1 applied index=4 entry_term=1; n2 committed index=4 entry_term=2"),
    (
        "state machine safety",
        "n1 appended index=4 entry_term=1 hash=1; n2 applied index=4 entry_term=1 hash=2",
    ),
    (
        "state machine safety",
        (
            "n1 applied index=4 entry_term=1; n2 appended first=5 index=5 entry_term=3 "
            "previous_term=2; n2 committed index=5 entry_term=3"
        ),
    ),
    ("stale read", "n1 read index=4 read_index=5"),
    ("stale read", "n1 committed index=5 term=1; n2 read index=4 term=2"),
    ("persistence term", "n1 acknowledged term=3 index=1; n1 restart; n1 started term=2"),
    ("persistence term", "n1 voted term=3 candidate=1; n1 restart; n1 started term=2 vote=1"),
    ("persistence vote", "n1 voted term=3 candidate=2; n1 restart; n1 started term=3 vote=null"),
    ("persistence vote", "n1 voted term=3 candidate=2; n1 restart; n1 started term=3 vote=0"),
    ("persistence entry", ACKED + "n2 restart; n2 started last_index=4"),
    ("persistence entry", ACKED + "n2 voted term=2 candidate=3 last_index=4"),
    ("persistence entry", ACKED_IN_TERM_3 + "n2 restart; n2 started last_index=9 last_term=2"),
    ("persistence entry", ACKED_IN_TERM_3 + "n2 voted term=4 candidate=3 last_index=9 last_term=2"),
    (
        "persistence entry",
        (
            "n2 started; n2 appended index=5 entry_term=1; n2 acknowledged term=1 index=5;"
            "n1 committed index=5 term=1; n2 appended index=4 entry_term=1"
        ),
    ),
    ("apply order", "n1 started; n1 applied index=4; n1 applied index=4"),
    ("apply order", "n1 started applied=3; n1 applied index=4; n1 applied index=3"),
    ("apply order", "n1 started applied=3; n1 applied first=5 index=5; n2 installed"),
    ("apply order", "n1 started; n1 installed index=9; n1 applied index=9"),
    ("replicas-agree", THREE_APPLIED + "n2 applied index=2 state=9"),
    ("replicas-agree in a snapshot", THREE_APPLIED + "n1 snapshot index=1 state=8"),
    ("replicas-agree after an install", THREE_APPLIED + "n2 installed index=2 state=7"),
    ("replicas-agree after a restart", THREE_APPLIED + "n1 restart; n1 started applied=1 state=8"),
    (
        "replicas-agree after a restart",
        THREE_APPLIED + "n1 restart; n1 started applied=1; n1 applied index=2 state=9",
    ),
    (
        "replicas-agree after a restart",
        THREE_APPLIED + "n1 restart; n1 started applied=2 state=8; n1 applied index=1 state=7",
    ),
]


def late(script, node):
    """Return `script` with all lines of `node` after those of the others."""
    steps = [step for step in script.split(";") if step.strip()]
    return ";".join(sorted(steps, key=lambda step: step.split()[0] == node))


@pytest.mark.parametrize(("rule", "script"), MISTAKES)
def test_a_mistake_breaks_its_rule_whichever_lines_come_first(rule, script):
    """Of two states without a witness, the later is blamed, so only the rule is the same."""
    assert causes(script) == [rule]
    for node in NODES:
        assert [cause[:10] for cause in causes(late(script, node))] == [rule[:10]]


CORRECT = {
    "a log that ends in the term of the acknowledged entry": (
        ACKED_IN_TERM_3 + "n2 restart; n2 started last_index=5 last_term=3"
    ),
    "old entries before a snapshot": (
        ACKED_IN_TERM_3 + "n2 restart; n2 started applied=5 last_index=4 last_term=2"
    ),
    "no term for an empty log": ACKED_IN_TERM_3 + "n2 restart; n2 started last_index=5 last_term=0",
    "a vote again for the same candidate": (
        'n1 voted term=2 candidate=2; n1 restart; n1 started term=2 vote="2";'
        "n1 voted term=2 candidate=2"
    ),
    "a vote that was lost before it was synced": (
        "n1 started; n1 voted term=2 candidate=1 synced=false; n1 restart;"
        "n1 started term=1 vote=null; n1 voted term=2 candidate=2"
    ),
    "a vote that is printed after the winner's entries have come": (
        "n1 voted term=3 candidate=2 last_index=5 last_term=3 candidate_index=4 candidate_term=2"
    ),
    "the winner in place of the own vote": (
        "n1 voted term=2 candidate=1; n2 voted term=2 candidate=2; n1 restart;"
        "n1 started term=2 vote=2"
    ),
    "a term from the page cache": "n1 started term=3; n1 restart; n1 started term=2",
    "a commit after the election of a later term": (
        "n2 leader term=2 last_index=4; n3 committed index=9 term=2"
    ),
    "a learner among the holders": "n1 committed index=5 by=[1,2,9] voters=[1,2,3]",
    "a follower's commit of an earlier term": "n1 committed index=5 term=4 entry_term=2",
    "figure 8, where acknowledged entries are replaced and later committed": (
        "n2 started; n2 appended first=2 index=5 entry_term=2; n2 acknowledged term=2 index=5;"
        "n2 appended index=2 entry_term=3; n2 restart; n2 started last_index=2;"
        "n1 committed index=5 entry_term=2 term=4"
    ),
    "a deposed leader that gets its own entries again": (
        "n1 started; n1 leader term=2; n1 appended index=4 entry_term=2 term=2;"
        "n1 appended index=4 entry_term=3 term=3; n1 appended index=4 entry_term=2 term=4"
    ),
    "a snapshot in place of the log": ACKED + "n2 restart; n2 started last_index=0 applied=5",
    "an acknowledgement before the lines of its entries": (
        ACKED + "n2 appended index=4 entry_term=1; n2 appended index=5 entry_term=1"
    ),
    "batches, and entries that the state machine does not see": (
        "n1 started applied=0; n1 applied first=1 index=4; n1 applied index=9; n2 installed"
    ),
    "a batch that does not say where it begins": (
        "n1 appended first=2 index=3 entry_term=2 previous_term=1;"
        "n2 appended index=3 entry_term=2 previous_term=1"
    ),
    "an install that is not printed": "n1 started applied=0; n1 applied first=50 index=50",
    "an install of an older snapshot": (
        "n1 started applied=9 state=9; n1 installed index=5 state=5; n1 applied index=6 state=6"
    ),
    "a snapshot in the background": THREE_APPLIED + "n1 snapshot index=1 state=7",
    "a replay from the snapshot": (
        THREE_APPLIED + "n1 restart; n1 started applied=1 state=7; n1 applied index=2 state=8"
    ),
    "a replay that is skipped": (
        THREE_APPLIED + "n1 restart; n1 started applied=2 state=8; n1 applied index=1 state=8;"
        "n1 applied first=2 index=3 state=9; n2 installed"
    ),
    "a skipped replay whose start is garbled": (
        THREE_APPLIED + "n1 restart; n1 garbled; n1 applied index=1 state=8"
    ),
    "a restart that is not printed": "n1 applied index=4; n1 restart; n1 applied index=1",
    "an apply that is garbled": (
        "n1 started applied=0; n1 garbled; n1 applied first=2 index=2; n2 installed"
    ),
    "two groups": 'n1 leader term=2 group="a"; n2 leader term=2 group="b"; n3 leader term=2',
    "a restore": (
        "n1 started; n2 started; n1 leader term=2; n1 applied index=1 state=1; n1 restore;"
        "n2 restore; n2 restart; n2 started; n2 leader term=2; n2 applied index=1 state=2"
    ),
    "lines from before a restore that come after it": (
        "n2 started; n1 restore; n2 restore; n1 restart; n2 restart; n1 started; n1 leader term=2;"
        "n2 started; n2 leader term=2"
    ),
    "a member that is replaced": (
        ACKED + "n2 fault remove; n2 restart; n2 started term=0 last_index=0"
    ),
    "a refused old disk, and the own one again": (
        ACKED + "n2 fault disk-old; n2 restart; n2 started term=0; n2 voted term=7 candidate=1;"
        "n2 fault disk-heal; n2 restart; n2 started term=1"
    ),
    "a second leader by the vote of a wiped node": (
        "n2 fault disk-empty; n1 leader term=2; n3 leader term=2"
    ),
    "a repair": ACKED + "n2 restart; n2 repair; n2 restart; n2 started last_index=0",
    "a node with damaged files": (
        ACKED + "n1 applied index=1 state=1; n2 fault disk-flip; n2 restart;"
        "n2 started term=0 last_index=0; n2 applied index=1 state=2"
    ),
    "a number that one logger writes as a string": (
        'n1 applied index=1 state=7 hash=8; n2 applied index=1 state="7" hash="8"'
    ),
}


@pytest.mark.parametrize("case", CORRECT)
def test_correct_raft_raises_no_alarm(case):
    """Each is a reason for which a simpler rule would fail a correct store."""
    assert findings(CORRECT[case]) == []


INDEXES = re.compile(r"\b(\w*index|first|applied)=(\d+)")
TERMS = re.compile(r"\b(\w*term)=(\d+)")


def lowered(script, numbers, *, to_zero):
    """Return `script` for a store whose `numbers` begin at 0, and which says null for nothing.
    With `to_zero`, the lowest of them becomes the very first.
    """
    values = {int(number) for _, number in numbers.findall(script)}
    by = min(values, default=0) if to_zero and 0 not in values else 1
    return numbers.sub(
        lambda found: f"{found[1]}={int(found[2]) - by if int(found[2]) else 'null'}", script
    )


def from_zero(script):
    """Yield `script` with logs from 0, with terms from 0, and with both."""
    for to_zero in (False, True):
        logs = lowered(script, INDEXES, to_zero=to_zero)
        yield from (logs, *(lowered(each, TERMS, to_zero=to_zero) for each in (script, logs)))


@pytest.mark.parametrize(("rule", "script"), MISTAKES)
def test_a_mistake_breaks_its_rule_in_logs_and_terms_that_begin_at_zero(rule, script):
    """Index 0 and term 0 are values like all others."""
    # A last term of 0 may mean none, unless some entry has that term.
    zero = "n3 appended index=50 entry_term=0;"
    for shifted in from_zero(script):
        assert causes(zero * ("last_term=0" in shifted) + shifted) == [rule], shifted


@pytest.mark.parametrize("case", CORRECT)
def test_correct_raft_raises_no_alarm_in_logs_and_terms_that_begin_at_zero(case):
    """As those of openraft and Ratis do."""
    for shifted in from_zero(CORRECT[case]):
        assert findings(shifted) == [], shifted


ZERO_ACKED = "n2 started; n2 acknowledged term=0 index=0; n1 committed index=0 term=0;"
MISTAKES_WITH_NOTHING = [
    ("persistence entry", ZERO_ACKED + "n2 restart; n2 started last_index=NONE applied=NONE"),
    ("persistence entry", ZERO_ACKED + "n2 voted term=1 candidate=3 last_index=NONE"),
    (
        "persistence entry",
        ZERO_ACKED + "n2 appended index=0 entry_term=0; n2 appended index=0 entry_term=1",
    ),
    ("persistence term", "n1 voted term=1 candidate=1; n1 restart; n1 started term=NONE"),
    ("persistence vote", "n1 voted term=0 candidate=1; n1 restart; n1 started term=NONE vote=null"),
    ("leader completeness", "n1 committed index=0 term=0; n2 leader term=1 last_index=NONE"),
    ("stale read", "n1 committed index=0 term=0; n2 read index=NONE term=1"),
    ("stale read", "n1 read index=NONE read_index=0"),
    (
        "vote for a newer log",
        "n1 voted term=1 candidate=2 last_index=0 last_term=0 candidate_index=NONE",
    ),
    ("apply order", "n1 started applied=NONE; n1 applied index=0; n1 applied index=0"),
    ("apply order", "n1 started applied=0; n1 applied index=0; n1 applied index=0"),
    (
        "apply order",
        "n1 started applied=NONE; n1 applied first=1 index=1; n2 applied index=0; n2 installed",
    ),
    (
        "replicas-agree after a restart",
        (
            "n1 started applied=NONE state=0; n1 applied index=0 state=1; n1 restart;"
            "n1 started applied=0 state=0"
        ),
    ),
]


@pytest.mark.parametrize(("rule", "script"), MISTAKES_WITH_NOTHING)
def test_nothing_is_less_than_entry_zero_and_term_zero(rule, script):
    """Openraft calls it None, and Ratis -1."""
    for nothing in ("null", "-1", '"None"'):
        assert causes(script.replace("NONE", nothing)) == [rule]


@pytest.mark.parametrize("nothing", ["null", "-1", "0"])
def test_a_new_cluster_whose_entry_zero_changes_the_state_raises_no_alarm(nothing):
    """A store may say 0 for nothing too. n2 gets entry 0 in a snapshot."""
    start = f"started applied={nothing} last_index={nothing} term=0 state=0"
    script = (
        f"n1 {start}; n2 {start}; n1 acknowledged term=0 index={nothing};"
        "n1 appended first=0 index=0 entry_term=0 term=0; n1 acknowledged term=0 index=0;"
        "n1 committed index=0 term=0 entry_term=0; n1 applied first=0 index=0 state=1;"
        "n1 restart; n1 started applied=0 last_index=0 last_term=0 term=0 state=1;"
        "n1 applied first=1 index=1 state=2; n2 installed index=1 state=2"
    )

    assert findings(script) == []


@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        ("disk-eio", ["election safety", "replicas-agree"]),
        ("remove", ["election safety", "replicas-agree"]),
        ("disk-flip", ["election safety", "replicas-agree"]),
        ("disk-old", ["replicas-agree"]),
        ("disk-truncate", ["replicas-agree"]),
    ],
)
def test_the_rules_go_on_after_a_fault_as_far_as_it_allows(fault, expected):
    """An old disk excuses a second leader, but not replicas that differ."""
    script = (
        f"n2 fault {fault}; n1 leader term=2; n3 leader term=2;"
        "n1 applied index=1 state=1; n3 applied index=1 state=2"
    )

    assert causes(script) == expected


def test_flipped_bits_at_one_node_excuse_nothing_that_another_has_promised_before():
    """The pass would say how many events it has left out."""
    script = "n1 voted term=2 candidate=1; n3 fault disk-flip; n3 restart; n3 started;"

    assert causes(script + "n1 voted term=2 candidate=2") == ["one vote per term"]
    assert LoggedRules(Periods(CLUSTERS)).check(run_of(script)).facts["events_after_damage"] == 1


def test_a_damaged_node_counts_again_once_it_is_replaced():
    """Its new disk is whole."""
    script = "n2 fault disk-flip; n2 fault remove; n2 restart; n2 started; n2 restart; n2 started;"

    assert causes(script + "n2 applied index=1; n2 applied index=1") == ["apply order"]


def test_a_replaced_member_counts_again_from_its_next_start():
    """Its new disk must keep what it promises."""
    script = (
        "n2 started; n2 fault remove; n2 restart; n2 started; n2 voted term=3 candidate=1;"
        "n2 restart; n2 started term=2"
    )

    assert causes(script) == ["persistence term"]


def test_the_nodes_of_two_clusters_are_not_compared():
    """Each has its own terms."""
    assert findings("n1 leader term=2; n2 leader term=2", {"n1": "one", "n2": "other"}) == []


def test_a_finding_quotes_both_events_and_names_its_group():
    """The earlier comes first."""
    [found] = findings('n1 leader term=2 group="a"; n2 leader term=2 group="a"')

    assert found["what"].splitlines() == [
        "election safety: in group a, n2 became leader of term 2, which n1 already led",
        'n1 at 0.000 s: {"raft":"leader","group":"a","term":2}',
        'n2 at 0.000 s: {"raft":"leader","group":"a","term":2}',
    ]


def test_what_follows_from_a_forgotten_vote_is_no_cause_of_its_own():
    """One bug is one cause."""
    script = (
        "n1 voted term=2 candidate=2; n2 leader term=2; n1 restart; n1 started term=2 vote=null;"
        "n1 voted term=2 candidate=3; n3 leader term=2"
    )

    assert (causes(script), len(findings(script))) == (["persistence vote"], 3)


def test_a_mistake_in_one_group_explains_nothing_in_another():
    """Groups do not share terms or votes."""
    script = (
        "n1 voted term=2 candidate=2 group=1; n1 restart; n1 started term=2 vote=null group=1;"
        "n2 leader term=2 group=2; n3 leader term=2 group=2"
    )

    assert causes(script) == ["persistence vote", "election safety"]


TWO_BUGS = {
    "rules": (
        "n1 voted term=2 candidate=2; n1 restart; n1 started term=2 vote=null;"
        "n2 leader term=5; n3 leader term=5"
    ),
    "states": THREE_APPLIED
    + "n2 restart; n2 started applied=1 state=8; n3 snapshot index=2 state=9",
}


@pytest.mark.parametrize("case", TWO_BUGS)
def test_an_accepted_cause_hides_no_finding_that_was_put_down_to_it(case):
    """That may be another bug, so it fails the run until it is accepted too."""
    entries = []
    for expected in (1, 2):
        checkers = [checker(Periods(CLUSTERS)) for checker in (LoggedRules, LoggedStates)]
        run, acceptance = run_of(TWO_BUGS[case]), Acceptance(tuple(entries))
        judged = judge(checkers, run, stimuli={}, harness_facts={}, acceptance=acceptance)

        assert (judged.valid, len(judged.sightings)) == (False, expected)
        entries = [sighting.entry for sighting in judged.sightings]


def test_a_wrong_state_that_spreads_is_one_finding():
    """It stays wrong at its node, and a snapshot carries it to another."""
    script = THREE_APPLIED + (
        "n2 applied index=1 state=5; n2 applied index=2 state=6; n1 snapshot index=2 state=8;"
        "n2 snapshot index=2 state=6; n3 installed index=2 state=6"
    )

    assert [found["node"] for found in findings(script)] == ["n2"]


@pytest.mark.parametrize(
    ("script", "checks"),
    [
        ("n1 voted term=1 candidate=1; n2 voted term=1 candidate=1; n1 leader term=1", {}),
        ("n1 leader term=1; n2 leader term=2", {"election safety": 1}),
        ("n1 voted term=1 candidate=1; n1 voted term=2 candidate=2", {"one vote per term": 1}),
    ],
)
def test_only_an_event_that_could_have_broken_a_rule_counts_as_a_check(script, checks):
    """A first vote and a first leader contradict nothing."""
    assert LoggedRules(Periods(CLUSTERS)).check(run_of(script)).facts["raft_checks"] == checks


@pytest.mark.parametrize(
    ("script", "valid"),
    [
        ("n1 leader term=1; n2 leader epoch=1", "unknown"),
        ("n1 started applied=0; n1 aplied index=1", "unknown"),
        ("n1 leader term=1; n2 leader term=1; n3 leader", False),
        ("n1 applied idx=1", "unknown"),
        ("n1 apply index=1", "unknown"),
        ("n1 applied index=1; n1 elected term=1", "unknown"),
        ("n1 applied index=1; n1 follower term=1; n1 Leader term=1; n1 leader; n1 ready", True),
        ("n1 follower term=1; n1 candidate term=2; n1 leader term=2; n1 stopped term=2", True),
        ("n1 Follower term=1; n1 Leader term=2; n1 ready index=1", True),
        ("n1 started; n1 leader; n1 stopped", True),
    ],
)
def test_a_malformed_event_forbids_a_pass(script, valid):
    """The last programs have another use for the field raft, mostly for their role."""
    assert LoggedRules(Periods(CLUSTERS)).check(run_of(script)).valid == valid


def test_a_majority_that_has_replayed_wrongly_is_blamed_and_not_its_witness():
    """The witness has applied the entry without a restart."""
    for first, second in itertools.permutations(("n2", "n3")):
        wrong = "{0} restart; {0} started applied=2 state=9;"
        [found] = findings(wrong.format(first) + wrong.format(second) + THREE_APPLIED)

        assert (found["node"], found["guarantee"]) == (first, "replays changed nothing")


def test_replays_are_counted_by_restarts_and_entries():
    """The entry that no process of the node had applied is no replay."""
    script = THREE_APPLIED + (
        "n1 restart; n1 started applied=0 state=0; n1 applied index=1 state=7;"
        "n1 applied index=2 state=8; n1 applied index=3 state=9; n2 applied index=3 state=9"
    )

    facts = LoggedStates(Periods(CLUSTERS)).check(run_of(script)).facts

    assert facts == {"states_compared": 1, "restarts_compared": 1, "entries_replayed": 2}


def test_a_first_start_replays_nothing_and_its_state_is_no_agreement():
    """Entry 0 was not applied before, and new nodes begin alike."""
    script = (
        "n1 started applied=null state=0; n2 started applied=null state=0;"
        "n1 applied index=0 state=1; n1 applied index=1 state=2; n1 snapshot index=0 state=1"
    )

    assert not any(LoggedStates(Periods(CLUSTERS)).check(run_of(script)).facts.values())


def test_a_state_that_never_changes_earns_no_tick():
    """It could not have differed."""
    script = (
        "n1 applied index=1 state=0; n1 applied index=2 state=0; n2 applied index=2 state=0;"
        "n1 restart; n1 started applied=2 state=0"
    )

    assert not any(LoggedStates(Periods(CLUSTERS)).check(run_of(script)).facts.values())


def with_lines(script, *lines, log_map=None):
    """Return the verdict of the rules on a script, after which n1 prints these lines."""
    run = run_of(script)
    bodies = [body for _, body in events_in("\n".join(lines).encode(), log_map)]
    more = [Reported(at_ns=99, node="n1", incarnation=1, body=body) for body in bodies]
    run = msgspec.structs.replace(run, raft_events=[*run.raft_events, *more])
    return LoggedRules(Periods(CLUSTERS)).check(run)


@pytest.mark.parametrize(
    ("whole", "broken", "end", "valid"),
    [
        (0, 1, "", True),
        (0, 1, "}", "unknown"),
        (0, 2, "", "unknown"),
        (5, 5, "}", True),
        (5, 6, "}", "unknown"),
    ],
)
def test_lines_that_are_no_json_are_malformed_unless_kills_or_other_output_explain_them(
    whole, broken, end, valid
):
    """One process has printed them."""
    good = [f'{{"raft":"applied","index":{index}}}' for index in range(1, whole + 1)]
    bad = ['{"raft":"applied","index":9,"state":x0b59' + end] * broken

    assert with_lines("n1 started applied=0", *good, *bad).valid == valid


def test_a_map_that_captures_the_wrong_text_forbids_a_pass():
    """Its user has asked for events, although none could be read."""
    log_map = LogMap({"snapshot": r"up to: (?P<index>\S+)"})

    verdict = with_lines("", "snapshot complete up to: index=51", log_map=log_map)

    assert verdict.valid == "unknown"
    assert "raft_events: Expected `int" in verdict.evidence[0]["what"]


def test_a_map_that_has_matched_nothing_forbids_a_pass():
    """The reason names the map, and no malformed event."""
    mark = Reported(at_ns=1, node="n1", incarnation=1, body=UNMATCHED_MAP)
    run = msgspec.structs.replace(run_of(""), raft_events=[mark])

    verdict = LoggedRules(Periods(CLUSTERS)).check(run)

    assert (verdict.valid, verdict.facts["malformed_events"]) == ("unknown", 0)
    assert "no line of the log has matched the map" in verdict.evidence[0]["what"]


def test_an_entry_that_a_start_had_and_applies_again_is_named_so():
    """The finding quotes that start, and no other node."""
    again = "n1 restart; n1 started applied=2 state=8; n1 applied index=2 state=9"

    [found] = findings(THREE_APPLIED + again)

    headline, first, _ = found["what"].splitlines()
    assert headline == "n1 started with entry 2 in its state, and applied it a second time"
    assert '"raft":"started"' in first


def test_a_wrong_event_leads_the_findings_that_show_its_harm_later():
    """It is nearest to the bug."""
    printed = findings(THREE_APPLIED + "n1 restart; n1 started applied=2 state=9")
    traits = as_stored(LoggedStates.traits)
    counted = {"checker": "counter", "invariant": "sums", "what": "too high", "time_ns": 99}
    checkers = {
        "counter": CheckerResult(valid=False, evidence=[counted]),
        "raft states": CheckerResult(valid=False, evidence=printed, traits=traits),
    }

    assert [kind.first["checker"] for kind in finding_kinds(checkers)] == ["raft states", "counter"]
