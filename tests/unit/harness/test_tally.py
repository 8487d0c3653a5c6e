"""A search keeps sums, and whole records only of the runs that matter."""

from collections import Counter

from msgspec.structs import replace

from reprise.commands.campaign.judge.goals import Goal, Goals
from reprise.commands.campaign.judge.run_record import CRASH_STATE, REPLACED, RunRecord
from reprise.commands.campaign.judge.tally import SEEDS_LISTED_MAX, Tally
from reprise.commands.campaign.judge.verdict import judge
from reprise.commands.campaign.search.accounts import accepted_in, accounts_of, causes_in
from reprise.commands.campaign.systems.crash_states.survey import Survey
from reprise.harness.checkers.acceptance import Sighting
from reprise.harness.checkers.run.episode_facts import PLANNED_DONE
from reprise.harness.checkers.signature import Cause
from reprise.harness.records.cause_families import SampledRuns
from reprise.harness.records.coverage_files import Coverage
from reprise.harness.records.finding_summaries import FindingSummary
from reprise.reports.coverage_page import growth

FREQUENT, RARE, KNOWN = (Cause("set", anomaly) for anomaly in ("lost", "stale", "slow"))
ACCEPTED = Sighting(cause=KNOWN.stored, entry="slow", is_accepted=True, signature=KNOWN)
PASSED = RunRecord(0, True, "", {"reads": 2, "faults_struck": {"kill": 1}}, 0.5)
FAILED = replace(PASSED, valid=False, causes=(FREQUENT,))
UNKNOWN = replace(PASSED, valid="unknown", causes=(Cause("set", "unknown"),))


def repeated(rounds, *records):
    """Each record under so many new seeds."""
    return [replace(record, seed=seed) for seed, record in enumerate(records * rounds)]


def test_runs_that_show_nothing_new_are_counted_and_not_kept():
    """That holds for passes, frequent and accepted causes, second tries and crash states."""
    accepted = replace(PASSED, sightings=(ACCEPTED,))
    state = replace(PASSED, state=CRASH_STATE, kind=CRASH_STATE, facts={})
    kinds = (PASSED, FAILED, accepted, replace(UNKNOWN, state=REPLACED), state)

    tally = Tally(repeated(50, *kinds))

    assert [record.seed for record in tally.records] == [0, 1, 2, 3, 4]
    assert tally.facts == {"reads": 300, "faults_struck": {"kill": 150}}
    assert (tally.passed_facts["reads"], tally.seeds_with["reads"], tally.cpu_s) == (200, 150, 75)
    accounts = accounts_of(tally)
    assert +Counter(accounts["runs"]) == {"begun": 200, "valid": 100, "invalid": 50, "unknown": 50}
    assert [(group["why"], group["runs"]) for group in accounts["set_aside"]] == [(REPLACED, 50)]
    assert [(group.signature, group.runs) for group in accepted_in(tally)] == [(KNOWN, 50)]
    assert Survey(power=False).counts(tally.states_and_seeds).states == 50


def test_a_rare_cause_beside_a_frequent_one_has_its_own_seed_and_run():
    """Only the first thousand seeds that are not valid are listed."""
    rare = replace(FAILED, seed=9999, causes=(FREQUENT, RARE), run="kept")

    tally = Tally([*repeated(SEEDS_LISTED_MAX, FAILED), rare])

    found = [(group.signature, group.runs, group.seed, group.run) for group in causes_in(tally)]
    assert found == [(FREQUENT, 1001, 0, ""), (RARE, 1, 9999, "kept")]
    assert (tally.not_valid, tally.first_not_valid) == (1001, [*range(1000)])


def test_a_late_seed_still_covers_its_goal():
    """It differs from the others in nothing else."""
    goals = Goals(wanted=[Goal("pause", if_missing="no pause")])
    late = replace(PASSED, facts={**PASSED.facts, PLANNED_DONE: {"pause": 1}})

    assert judge(goals, repeated(5, PASSED)).valid == "unknown"
    assert judge(goals, [*repeated(5, PASSED), late]).valid is True


def test_a_stuck_seed_is_not_hidden_by_an_earlier_unknown_one():
    """The earlier one has waited longer, but its nodes were slow from their start."""
    slow = replace(UNKNOWN, seed=500, waited_s=200.0, first_start_s=100.0)
    stuck = replace(UNKNOWN, seed=501, waited_s=150.0, first_start_s=1.0)
    passes = repeated(200, replace(PASSED, waited_s=1.0))

    assert judge(Goals(), [slow, *passes]).valid is True
    assert judge(Goals(), [slow, stuck, *passes]).first == stuck


def test_a_night_compares_all_runs_of_a_rare_cause_and_some_of_a_frequent_one():
    """Its memory does not grow with the seeds that fail."""
    sample, frequent, rare = SampledRuns(), FindingSummary(FREQUENT), FindingSummary(RARE)

    for run in [[frequent]] * 600 + [[frequent, rare]] * 3:
        sample.add(run)

    assert Counter(map(len, sample.runs)) == {1: 500, 2: 3}


def test_the_coverage_of_a_long_search_grows_in_spans():
    """The last span ends with the last run."""
    spans = growth(Coverage(runs=250, cells=[], opened=[7, 0, 2], span=100, causes=[]))

    assert [(span.until, span.total) for span in spans] == [(100, 7), (200, 7), (250, 9)]
