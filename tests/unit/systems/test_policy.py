"""One policy shares the workers of a search between its sources of runs."""

from collections import Counter
from heapq import heappop, heappush
from math import inf

import pytest
from msgspec.structs import replace

from reprise.commands.campaign.judge.run_record import CRASH_STATE, RECORDING, RunRecord
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import AttemptResult, result_with
from reprise.commands.campaign.search.mode import SearchMode
from reprise.commands.campaign.search.planner import Planner
from reprise.commands.campaign.search.policy import SHARES, Claim, Work, in_turn
from reprise.commands.campaign.search.source_turns import SourceTurns
from reprise.commands.campaign.search.sources.source import WAIT, Source
from reprise.harness.checkers.acceptance import Sighting
from reprise.harness.checkers.run.episode_facts import PLANNED_BEGUN, PLANNED_DONE
from reprise.harness.checkers.signature import Cause
from reprise.nemesis.episodes.planned_faults import PLANNED_FAULTS
from tests.unit.systems.test_cluster_states import GIVEN, life_with
from tests.unit.systems.test_everyday_faults import DRAW, checklist_of, planner, record_of

PASSED = RunRecord(0, True, "", {}, 0.0)
BUG = Cause("set", "lost")
SEEN = Sighting(cause=BUG.stored, entry=BUG.stored, signature=BUG)
FAILED = replace(PASSED, valid=False, causes=(BUG,), sightings=(SEEN,))


class Endless(Source):
    """Always has the same `wanted` claim, until a test changes it."""

    def __init__(self, work, cost_s=1.0, goals=(), **more):
        self.wanted, self.answer, self._goals = Claim(work, cost_s, **more), None, goals

    def claim(self, left_s):
        return self.wanted

    def next_attempt(self, left_s):
        return self.answer or Attempt(1, GIVEN, goals=self._goals)


def turns_of(turns, count, took_s=None, record=PASSED):
    """Return the sources of the next attempts, each of which ends at once."""
    sources = []
    for _ in range(count):
        sources.append(source := turns.source_of(attempt := turns.next_attempt()))
        time_s = (took_s or {}).get(source, source.wanted.cost_s)
        turns.end(attempt, [AttemptResult(attempt, record, [])], time_s)
    return sources


def test_each_kind_of_work_has_a_share():
    """Or a search would end with a KeyError when a source first claims it."""
    assert SHARES.keys() == {*Work}


def test_work_that_is_due_at_once_comes_before_a_source_that_has_had_nothing():
    """However much its own source has used."""
    claims = {"seeds": Claim(Work.FIRST_SEEDS, 1), "control": Claim(Work.CONTROL, 9)}

    assert in_turn(claims, {"seeds": 0, "control": 100}) == ["control", "seeds"]


def test_sources_get_time_by_their_shares_and_not_by_their_numbers_of_runs():
    """A run that takes longer than was claimed costs its source the difference."""
    seeds, repeats = Endless(Work.LATER_SEEDS), Endless(Work.REPEATS)
    turns = SourceTurns([seeds, repeats], repeatable=False)

    assert Counter(turns_of(turns, 30)) == {seeds: 20, repeats: 10}
    assert Counter(turns_of(turns, 30, {seeds: 4.0})) == {seeds: 10, repeats: 20}


def test_a_simulated_search_ignores_how_long_its_runs_took():
    """Its seeds are the same on every machine."""
    seeds, repeats = Endless(Work.LATER_SEEDS), Endless(Work.REPEATS)
    turns = SourceTurns([seeds, repeats], repeatable=True)

    assert Counter(turns_of(turns, 30, {seeds: 4.0}, FAILED)) == {seeds: 20, repeats: 10}


def test_a_source_saves_up_no_time_while_it_has_nothing():
    """It would keep all others waiting afterwards."""
    states, seeds = Endless(Work.DEAR_STATES), Endless(Work.LATER_SEEDS)
    turns = SourceTurns([seeds, states], repeatable=False)
    claim, states.wanted = states.wanted, None
    turns_of(turns, 50)

    states.wanted = claim

    assert turns_of(turns, 10).count(seeds) >= 4


def test_a_frequent_bug_leaves_the_time_to_runs_that_have_a_goal():
    """Those may fail too: each has still tried something new."""
    states, seeds = Endless(Work.DEAR_STATES, goals=("new",)), Endless(Work.LATER_SEEDS)
    turns = SourceTurns([states, seeds], repeatable=False)

    assert Counter(turns_of(turns, 50, record=FAILED)) == {states: 40, seeds: 10}


def test_a_frequent_bug_does_not_keep_the_first_seeds_from_their_turns():
    """One of them may be the only run on a single node, or at full speed."""
    states, seeds = Endless(Work.CHEAP_STATES, goals=("new",)), Endless(Work.FIRST_SEEDS)
    turns = SourceTurns([states, seeds], repeatable=False)

    assert Counter(turns_of(turns, 20, record=FAILED)) == {states: 10, seeds: 10}


def test_short_runs_do_not_take_the_room_for_which_a_long_one_waits():
    """The machine would never be idle enough for it."""
    seeds, states = Endless(Work.FIRST_SEEDS), Endless(Work.DEAR_STATES, is_short=True)
    turns = SourceTurns([seeds, states], repeatable=False)

    assert turns.next_attempt(inf, lambda claim: claim.is_short) is None


def test_a_source_that_waits_keeps_its_worker():
    """In a simulated search the next seed must not depend on when a result arrives."""
    first, second = Endless(Work.FIRST_SEEDS), Endless(Work.LATER_SEEDS)
    first.answer = WAIT

    assert SourceTurns([first, second], repeatable=True).next_attempt() is None


def test_the_list_of_a_cluster_begins_after_its_first_episodes():
    """Those find more in a minute. Once each kind of seed has come, the list gets more time."""
    search = planner(system="etcd", workload="set", nodes=3)

    kinds = [search.next_attempt().scenario.kind for _ in range(20)]

    assert [at for at, kind in enumerate(kinds) if kind == PLANNED_FAULTS] == [4, 9, 15, 16, 17, 19]


def test_the_list_of_a_cluster_begins_at_once_in_a_night():
    """Short nights on one core must still get through it."""
    search = planner(listed={}, system="etcd", workload="set", nodes=3)

    assert PLANNED_FAULTS in [search.next_attempt().scenario.kind for _ in range(2)]


def test_a_fault_in_which_a_run_has_failed_is_not_tried_again_in_that_search():
    """It would only meet the same bug. The next night has it again."""
    checklist = checklist_of("a: burst", "a: kill", "a: clean stop")
    checklist.hand_out(0, ["a: burst", "a: kill", "a: clean stop"])
    facts = {PLANNED_BEGUN: {"a: burst": 1, "a: kill": 1}, PLANNED_DONE: {"a: burst": 1}}

    checklist.learn(0, record_of(facts, valid=False))

    assert [*checklist.due(DRAW)] == ["a: clean stop"]
    assert checklist.table()["a"]["kill"] == "never completed"
    tonight = checklist.for_next_search()
    checklist.hand_out(1, ["a: clean stop"])
    checklist.learn(1, record_of({PLANNED_DONE: {"a: clean stop": 1}}))
    assert {*checklist.due(DRAW)} == {"a: burst", "a: clean stop"}
    next_night = checklist_of("a: kill", "a: clean stop", earlier=tonight)
    assert [*next_night.due(DRAW)] == ["a: clean stop", "a: kill"]


def kinds_within(budget_s, listed, workers=5):
    """Return the kinds of the attempts of a search whose runs take their usual times."""
    mode = SearchMode(profiles=True, is_long=True)
    search = Planner(GIVEN, None, mode, (), listed=listed, budget_s=budget_s)
    now_s, running, kinds = 0.0, [], Counter()
    while now_s < budget_s:
        while len(running) < workers and (attempt := search.next_attempt(budget_s - now_s - 12)):
            took_s = 3.0 if attempt.state else 20.0
            heappush(running, (now_s + took_s, kinds.total(), took_s, attempt))
            kinds[attempt.kind] += 1
        if not running:
            break
        now_s, _, took_s, attempt = heappop(running)
        recording = life_with() if attempt.is_recorded else None
        result = replace(result_with(attempt, PASSED), recording=recording, took_s=took_s)
        search.end(attempt, [result], took_s)
        if not attempt.state:
            search.learn_from_seed(result)
    return kinds


@pytest.mark.slow
@pytest.mark.parametrize("budget_s", [60, 80])
def test_a_short_night_reaches_crash_states(budget_s):
    """They share its first minute with the seeds."""
    kinds = kinds_within(budget_s, listed={})

    assert kinds[RECORDING] >= 1
    assert kinds[CRASH_STATE] >= 10
    assert kinds["seed"] >= 8
