"""The search of an application works through a list of faults, across its seeds and jobs."""

import tomllib
from math import inf
from pathlib import Path

import msgspec
import pytest

from cluster.worlds.tape import Stream
from cluster.worlds.time_spent import LATE_EFFECTS, LOAD, RECOVERIES, SPENT, TimeSpent
from commands.campaign.search.checklist import TRIES_MAX, Checklist
from commands.campaign.search.planner import Planner, SearchMode
from commands.campaign.search.run_record import AttemptResult, RunRecord
from commands.campaign.search.verdict import Demands, everyday_table, judge_search
from commands.campaign.subjects.catalogue import subject_of
from commands.campaign.systems.faults import everyday_list
from commands.campaign.systems.resolved_run import resolve
from harness.checkers.checker import Run
from harness.checkers.run.episode_facts import EpisodeFacts
from harness.errors import UserMistake
from harness.history.operation import NEMESIS, Operation
from harness.scenario import Drawn, Scenario, dump_scenario
from nemesis.episodes.everyday import EVERYDAY, draw_entry
from nemesis.episodes.steps import check_steps
from reports.accounts import everyday_phrase, thin_phrase

OUTBOX = str(Path(__file__).parents[3] / "examples/applications/outbox/system.py")
OF_OWN = {"clean stop", "kill", "long pause", "kill of one process", "crashes at messages"}


def planner(earlier=(), **fields):
    usual = {"workload": "jobs", "system": OUTBOX, "world": "local", "nodes": 1}
    mode = SearchMode(profiles=True, chosen=frozenset(fields))
    return Planner(Scenario(**usual | fields), None, mode, earlier)


def facts_of(*entries, **completion):
    """Return the facts of a run whose episodes have these fields in their `completion`."""
    values = [{"entry": one, "counts": {}, "nodes": ["n1"], **completion} for one in entries]
    history = [Operation(process=NEMESIS, type="info", f="episode", value=one) for one in values]
    run = Run(nodes=("n1",), history=history, trace=[], options={}, final_state={})
    return EpisodeFacts().check(run).facts


def record_of(facts, seed=0, *, valid=True):
    return RunRecord(seed, valid, "", facts, 0.0)


def finish(search, attempt, count=None):
    """Let the seed complete its first `count` entries."""
    record = record_of(facts_of(*attempt.scenario.drawn.entries[:count]), attempt.scenario.seed)
    search.learn_from_seed(AttemptResult(attempt, record, [], {}))
    return record


def faults_by_service(**fields):
    table = everyday_table([], planner(**fields).everyday)
    return {service: {*faults} for service, faults in table.items()}


def test_the_list_follows_from_the_description():
    """Own services and dependencies have different faults."""
    assert faults_by_service() == {
        "system": {*OF_OWN, "burst", "power loss"},
        "relay": OF_OWN,
        "db": {"restart", "power loss", "partition", "lost replies"},
    }


def test_the_list_has_only_what_applies():
    """Containers show no messages; clusters and named faults have no list."""
    assert faults_by_service(world="docker")["db"] == {"restart", "power loss", "partition"}
    assert faults_by_service(system="redis", workload="set") == {
        "system": {*OF_OWN, "burst", "power loss"}
    }
    assert not faults_by_service(system="etcd", workload="set", nodes=3)
    assert not faults_by_service(nemesis=["kill"])


def test_seeds_that_run_at_once_share_the_list_and_random_kinds_follow():
    """Each is a scenario that a file holds whole."""
    search = planner()

    seeds = [search.next_attempt().scenario for _ in range(3)]

    assert [entry for one in seeds for entry in one.drawn.entries] == [*search.everyday]
    assert [one.kind for one in seeds] == [EVERYDAY, EVERYDAY, "episodes"]
    subject_of(OUTBOX).check(seeds[0])
    assert msgspec.convert(tomllib.loads(dump_scenario(seeds[0])), Scenario) == seeds[0]


def test_what_a_seed_had_no_time_for_comes_next_also_after_an_interruption():
    """What it has completed does not come again."""
    search = planner()
    record = finish(search, search.next_attempt(), 2)

    for one in (search, planner([record])):
        assert one.next_attempt().scenario.drawn.entries[0] == [*search.everyday][2]


def test_simulated_seeds_do_not_depend_on_the_number_of_jobs():
    """The search waits for results before it hands out what is left over."""

    def seeds_with(jobs):
        search, running, seeds = planner(world="sim"), [], []
        while len(seeds) < 14:
            if len(running) < jobs and (attempt := search.next_attempt()):
                running.append(attempt)
                seeds.append(attempt.scenario)
            else:
                finish(search, running.pop(0), 2)
        return seeds

    assert seeds_with(1) == seeds_with(4)


def test_kinds_of_message_are_carried_to_the_next_seed_behind_untried_entries():
    """The entry is done only when no kind is left."""
    checklist = Checklist(["a: messages", "b: kill"], is_repeatable=False)
    checklist.hand_out(0, ["a: messages"])

    checklist.learn(0, facts_of("a: messages", messages=["SET"], messages_left=1), is_judged=True)

    assert checklist.due() == ("b: kill", "a: messages")
    assert checklist.hand_out(1, ["a: messages"]) == {"a: messages": ("SET",)}


def test_an_entry_that_is_never_judged_makes_room_in_the_end():
    """An accepted cause may mask each of its runs."""
    checklist = Checklist(["a: kill"], is_repeatable=False)
    for number in range(TRIES_MAX):
        assert checklist.due() == ("a: kill",)
        checklist.hand_out(number, ["a: kill"])
        checklist.learn(number, facts_of("a: kill"), is_judged=False)

    assert checklist.due() == ()


@pytest.mark.parametrize("left_s", [20, 108, inf])
def test_the_faults_of_an_application_end_soon_after_the_time_limit(left_s):
    """The first seed leaves half of the budget for its ending."""
    search = planner()

    seeds = [search.next_attempt(left_s).scenario for _ in range(8)]

    assert seeds[0].time_limit_s < left_s / 2
    assert all(0 < one.drawn.budget_s <= one.time_limit_s + 5 for one in seeds)


def test_entries_end_with_a_wait_for_work_and_strike_busy_and_idle_services():
    """A pause outlasts the settle_s that the user gave."""
    seed = planner(options={"settle_s": 9}).next_attempt().scenario
    drawn = {}
    for entry in everyday_list(resolve(seed, subject_of(OUTBOX).searching.system(seed))):
        for number in range(12):
            steps = draw_entry(entry, entry.target.scope.nodes[0], 20, Stream("entry", number))
            check_steps({"steps": steps}, ("n1", "db-1", "relay-1"))
            assert steps[-1] == "await-work"
            drawn.setdefault(entry.name, set()).update(steps)

    assert {"await-busy", "hold-writes", "sleep 10000"} <= drawn["relay: long pause"]
    assert {"await-busy", "hold-writes"} <= drawn["db: power loss"]


def test_an_entry_that_the_system_lacks_is_refused():
    """A stored seed would otherwise pass without its fault."""
    seed = planner().next_attempt().scenario
    renamed = msgspec.structs.replace(seed, drawn=Drawn(kind=EVERYDAY, entries=("mail: kill",)))

    with pytest.raises(UserMistake, match=r"drawn\.entries in the world local: 'mail: kill'"):
        subject_of(OUTBOX).check(renamed)


def test_a_pass_is_thin_until_the_list_is_done():
    """It says what took the time. An entry that was cut short is not done."""
    demands = Demands(everyday={"a: kill": 1, "a: pause": 3})
    first = record_of({**facts_of("a: kill"), SPENT: {LOAD: 3, LATE_EFFECTS: 2}})
    cut = record_of(facts_of("a: pause", is_cut_short=True))

    thin = judge_search([first, cut], demands, 60).thin

    assert thin_phrase(thin) == "thin: 1 everyday fault still to try (--budget 5m should do)"
    assert thin["time"].startswith("40 % of the time went into the watch for late effects; ")
    assert not judge_search([first, record_of(facts_of("a: pause"))], demands, 60).thin


def test_only_a_fault_that_struck_in_a_judged_run_is_shown_as_tried():
    """The others have their own words."""
    records = [
        record_of(facts_of("a: burst", "a: process", nodes=[])),
        record_of(facts_of("a: messages", messages_left=2)),
        record_of(facts_of("a: kill"), valid="unknown"),
    ]

    table = everyday_table(records, ["a: kill", "a: process", "a: messages", "a: burst"])

    words = "burst; in part: messages; not yet: kill; does not apply: process"
    assert table["a"]["process"] == "nothing to strike"
    assert everyday_phrase(table["a"]) == words


def test_the_time_of_a_wait_is_not_counted_for_the_load():
    """The load goes on afterwards."""
    times_ns = iter([1_000_000, 8_000_000, 10_000_000])
    spent = TimeSpent(lambda: next(times_ns))
    with spent.on(RECOVERIES):
        pass

    totals = spent.totals_ms(0)

    assert (totals[LOAD], totals[RECOVERIES]) == (3, 7)


def test_each_node_leads_in_a_share_of_a_clusters_seeds():
    """That is a third of those with episodes."""
    search = planner(system="etcd", workload="set", nodes=3)

    seeds = [search.next_attempt().scenario for _ in range(8)]

    assert [one.drawn.all_lead for one in seeds if one.kind == "episodes"][:3] == [
        False,
        False,
        True,
    ]


def test_a_low_time_limit_leaves_time_for_one_long_pause():
    """Otherwise no budget would complete the list."""
    search = planner(time_limit_s=5.0, options={"settle_s": 30})

    seeds = [search.next_attempt().scenario.drawn for _ in range(6)]

    pause = next(one for one in seeds if one.entries[0].endswith("long pause"))
    assert pause.budget_s > 31


def test_a_search_that_goes_on_knows_the_simulated_seeds_before_it():
    """It may have to run one of them again, for its report."""
    search = planner(world="sim")
    attempt = search.next_attempt()
    record = finish(search, attempt, 1)

    assert planner([record], world="sim").attempt_of(record) == attempt


def test_a_clean_stop_is_a_fault_for_a_thin_pass_and_a_burst_is_none():
    """A seed that ends early may have had nothing else."""
    demands = Demands(kinds_of_fault=["kill"])

    stopped = judge_search([record_of({"faults": {"clean-stop": 1}})], demands, 60)

    assert (stopped.valid, stopped.thin["missing"]) == (True, ["kill"])
    assert judge_search([record_of(facts_of("a: burst"))], demands, 60).valid == "unknown"
