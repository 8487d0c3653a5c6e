"""Each seed of a system's search is a kind of run, and a passed search says what it
went through.
"""

from __future__ import annotations

import tomllib
from math import inf
from typing import Any

import msgspec
import pytest

from reprise.cluster.systems.attributes import check_attributes
from reprise.cluster.systems.etcd import Etcd
from reprise.cluster.systems.redis import Redis
from reprise.cluster.systems.services import further_nodes
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.tape import Stream
from reprise.commands.campaign.search.joint_workloads import WorkloadTurns, joined
from reprise.commands.campaign.search.mode import SearchMode, fresh_attempt
from reprise.commands.campaign.seeds.seed_plan import SeedPosition, in_turns, plan_seed
from reprise.commands.campaign.shrink.smaller_scenarios import smaller_scenarios
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.systems.fault_choice import check_faults
from reprise.commands.campaign.systems.faults import episode_scope, system_faults
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.search_coverage import went_through
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario, dump_scenario
from reprise.nemesis.episodes.program_schedule import draw_program_episode
from reprise.nemesis.episodes.schedule import Scope

WORKLOADS = ("register", "set")


CLUSTER_KINDS = {
    "episodes",
    "full speed",
    "one node",
    "dense",
    "more nodes",
    "much data",
    "quiet",
}


def seeds(system: str, count: int, *, left_s=inf, is_long=False, **chosen: Any) -> list[Scenario]:
    world = chosen.get("world", "local")
    size = {"workload": "set", "world": world, **subject_of(system).usual_size(world), **chosen}
    mode = SearchMode(profiles=True, chosen=frozenset(chosen), is_long=is_long)
    scenario = Scenario(system=system, **size)
    return [fresh_attempt(scenario, number, mode, left_s).scenario for number in range(count)]


@pytest.mark.parametrize(
    ("system", "world", "kinds"),
    [
        ("etcd", "local", CLUSTER_KINDS),
        ("etcd", "sim", CLUSTER_KINDS | {"timed"}),
        ("redis", "local", CLUSTER_KINDS - {"one node", "more nodes"}),
    ],
)
def test_twenty_seeds_have_every_kind_of_run(system: str, world: str, kinds: set[str]) -> None:
    """Each is a scenario that the system accepts, and that a file holds whole."""
    drawn = seeds(system, 20, world=world)
    for scenario in drawn:
        subject_of(system).check(scenario)
        assert msgspec.convert(tomllib.loads(dump_scenario(scenario)), Scenario) == scenario

    assert {plan.kind for plan in drawn} == kinds


def test_every_workload_meets_every_kind_of_run() -> None:
    """Also where the number of workloads divides that of the kinds."""
    turns, drawn = WorkloadTurns(WORKLOADS, "redis"), seeds("redis", 100)

    met = {(turns.workload(number), plan.kind) for number, plan in enumerate(drawn)}

    assert met == {(workload, plan.kind) for workload in WORKLOADS for plan in drawn}


def test_turns_are_spread_evenly() -> None:
    """A name without a share has none."""
    assert "".join(in_turns({"a": 4, "b": 1, "c": 0, "d": 2})) == "aabdaad"


def test_a_workload_that_fails_the_trial_gets_the_next_seed_and_the_rest_another_trial() -> None:
    """The clients of shipped systems need no trial."""
    workloads = joined(["append", "register", "set", "own.py"])
    turns = WorkloadTurns(workloads, "system.py")
    checkers = {"set": CheckerResult(valid=False, evidence=[{"workload": "set"}])}

    apart = turns.learn(False, checkers, 4)

    assert (apart, turns.workload(4), turns.untried) == (["set"], "set", "append+register")
    assert {*map(turns.workload, range(5, 20))} == {"append+register", "set", "own.py"}
    assert not WorkloadTurns(workloads, "etcd").untried


@pytest.mark.parametrize("number", range(8))
def test_the_other_workloads_follow_one_that_failed_the_trial(number: int) -> None:
    """Left to their turns, they might have no seed in a short search."""
    turns = WorkloadTurns(["register+set"], "system.py")

    turns.learn(False, {"set": CheckerResult(valid=False, evidence=[{"workload": "set"}])}, number)

    assert [turns.workload(number), turns.workload(number + 1)] == ["set", "register"]


def test_transactions_on_a_single_node_mostly_run_at_full_speed() -> None:
    """Isolation fails under contention; they still meet faults."""
    kinds = [seed.kind for seed in seeds("postgresql", 7, workload="append")]

    assert (kinds.count("full speed"), kinds.count("episodes")) == (5, 2)


@pytest.mark.parametrize(("left_s", "length_s"), [(inf, 12), (20, 12), (7.3, 7.3), (-5, 2)])
def test_only_a_drawn_length_is_shortened_to_fit_the_budget(left_s, length_s) -> None:
    """A length that the user gave stays, and so does that of faults which the user named."""
    [drawn] = seeds("etcd", 1, left_s=left_s)
    [given] = seeds("etcd", 1, left_s=left_s, time_limit_s=30.0)
    [named] = seeds("etcd", 1, left_s=left_s, nemesis=["kill"])

    assert [plan.time_limit_s for plan in (drawn, given, named)] == [length_s, 30, 10]
    assert "recovery_timeout_s" not in drawn.options


@pytest.mark.parametrize(("left_s", "end_s"), [(inf, 0), (48, 48), (7, 7)])
def test_an_episode_is_completed_as_far_as_the_budget_allows(left_s, end_s) -> None:
    """One with slow failovers takes longer than its seed."""
    [drawn] = seeds("etcd", 1, left_s=left_s)

    assert episode_scope(resolve(drawn, Etcd())).end_ns == end_s * 10**9


def test_seeds_draw_the_sizes_and_safe_settings_of_the_system() -> None:
    """And large values and slow operations."""
    drawn = seeds("etcd", 60)

    assert {plan.nodes for plan in drawn} == {*Etcd.sizes}
    assert {plan.options["snapshot_count"] for plan in drawn} == {*Etcd.draws["snapshot_count"]}
    assert {"value_bytes", "slow"} <= {name for plan in drawn for name in plan.options}


def test_what_the_user_chose_stays() -> None:
    """Nemeses that are named one by one strike as they are."""
    chosen = {"nodes": 3, "rate": 7.0, "nemesis": ["kill"], "options": {"snapshot_count": 9}}
    drawn = seeds("etcd", 13, **chosen)

    assert {
        (plan.nodes, plan.rate, *plan.nemesis, plan.options["snapshot_count"]) for plan in drawn
    } == {(3, 7.0, "kill", 9)}


def test_all_nemeses_become_episodes_with_damage() -> None:
    """No seed is without faults then, and a single node is never damaged."""
    faults = [(seed.nodes, check_faults(seed)) for seed in seeds("etcd", 27, nemesis=["all"])]

    assert all(("damage" in names) == (nodes > 1) for nodes, names in faults)
    assert sum("episodes" in names for _, names in faults) == 26
    assert sum(names == ["episodes", "damage"] for _, names in faults) == 9


def test_episodes_refuse_a_nemesis_that_they_cannot_be_made_of() -> None:
    """It would be dropped in silence."""
    [scenario] = seeds("etcd", 1, nemesis=["episodes", "clients"])

    with pytest.raises(UserMistake, match="nemesis cut-clients: episodes cannot be made of it"):
        check_faults(scenario)


def test_episodes_that_could_do_nothing_are_refused() -> None:
    """The run would be unknown, however long it is."""
    [scenario] = seeds("redis", 1, nemesis=["episodes", "pause"])

    with pytest.raises(UserMistake, match="nemesis episodes: none can be made of these faults"):
        system_faults(resolve(scenario, Redis()))


def test_names_that_a_system_uses_for_itself_stay_its_own() -> None:
    """Files that had these options or this attribute before Reprise gave them a meaning."""

    class Own(Redis):
        options = {**Redis.options, "burst": 1000, "keys": 100_000}  # noqa: RUF012 - as users do
        services = ("kv", "index")

    check_attributes(Own)
    assert further_nodes(Own) == ()
    for seed in range(30):
        given = Scenario(workload="append+set", system="redis", world="local", nodes=1, seed=seed)
        drawn = plan_seed(given, Own(), frozenset(), SeedPosition(seed))
        assert not {"burst", "keys"} & drawn.options.keys()


def test_a_search_names_what_never_happened() -> None:
    """What did happen is counted."""
    facts = {
        "operations": {"add": {"ok": 5}},
        "restarts": 2,
        "episodes": {"maintenance compact": 1},
    }

    happened, never = went_through(facts, Etcd, 3)

    assert happened == {"successful operations": 5, "restarts": 2, "calls of compact": 1}
    assert {"the leader never changed", "defragment was not called"} <= {
        gap.message for gap in never
    }


def test_a_search_says_that_maintenance_was_called_and_failed() -> None:
    """That needs another remedy than maintenance which was not called."""
    episodes = {"failed maintenance compact": 3, "failed maintenance defragment": 1}

    _, never = went_through({"episodes": episodes}, Etcd, 3)

    may_come = {gap.message: gap.may_come for gap in never}
    assert may_come["compact was called 3 times and failed each time"] is False
    assert may_come["defragment was called once and failed"] is True


@pytest.mark.parametrize("world", ["local", "sim"])
def test_later_seeds_are_longer(world: str) -> None:
    """They grow up to three times the length of the first."""
    lengths = [
        seed.time_limit_s for seed in seeds("etcd", 50, world=world) if seed.kind == "episodes"
    ]

    assert lengths == sorted(lengths)
    assert lengths[-1] == 3 * lengths[0]


def test_most_simulated_seeds_wait_for_few_writes() -> None:
    """Some do not, for bugs that need much data."""
    drawn = [seed for seed in seeds("etcd", 100, world="sim") if "episodes" in seed.nemesis]

    assert 0.8 < sum(0 < plan.drawn.writes_max <= 100 for plan in drawn) / len(drawn) < 0.96


def test_an_episode_waits_for_no_more_writes_than_its_scope_allows() -> None:
    """Its other steps are the same."""
    usual, brief = (
        draw_program_episode("node_behind", scope, Stream("episode", 0))
        for scope in (Scope(nodes=("n1", "n2", "n3"), writes_max=most) for most in (0, 7))
    )

    assert (usual[1:3], len(usual)) == (["await-writes 1000", "await-writes 5"], len(brief))
    assert brief[:3] == [usual[0], "await-writes 7", "await-writes 5"]


@pytest.mark.parametrize("chosen", [{}, {"rate": 7.0}, {"nemesis": ["kill"]}])
@pytest.mark.parametrize("world", ["local", "sim"])
@pytest.mark.parametrize("system", ["etcd", "redis"])
def test_a_long_search_begins_with_a_moment_of_load_and_a_crash(system, world, chosen) -> None:
    """It does not if the user has chosen rate or faults, or for a simulated cluster."""
    usual = seeds(system, 2, world=world, **chosen)
    first, second = seeds(system, 2, world=world, is_long=True, **chosen)
    subject_of(system).check(first)

    if chosen or (system, world) == ("etcd", "sim"):
        assert [first, second] == usual
    else:
        assert (first.time_limit_s, first.nemesis) == (0.5, ["episodes"])
        assert second.drawn.episodes == usual[0].drawn.episodes


def test_a_joint_run_meets_every_fault_and_transactions_contend_in_a_cluster() -> None:
    """Only runs at full speed and quiet ones have a single workload."""
    size = subject_of("etcd").usual_size("local")
    scenario = Scenario(workload="append+register+set", system="etcd", world="local", **size)
    drawn = [fresh_attempt(scenario, n, SearchMode(profiles=True)).scenario for n in range(130)]
    for plan in drawn[:20]:
        subject_of("etcd").check(plan)

    alone = [plan for plan in drawn if plan.workload != scenario.workload]
    assert {plan.kind for plan in alone} == {"full speed", "quiet"}
    assert any(plan.workload == "append" and plan.options.get("keys", 9) <= 2 for plan in alone)
    assert {plan.drawn.burst for plan in drawn} > {1}


def test_shrinking_first_tries_each_workload_alone_with_its_options() -> None:
    """Then it leaves out one at a time."""
    options = {"register.keys": 2, "set.read_percent": 5, "length_max": 4, "slow": True}
    scenario = Scenario(workload="append+register+set", system="etcd", options=options)

    smaller = [(candidate.workload, candidate.options) for candidate in smaller_scenarios(scenario)]

    assert smaller[:4] == [
        ("append", {"length_max": 4, "slow": True}),
        ("register", {"keys": 2, "slow": True}),
        ("set", {"read_percent": 5, "slow": True}),
        ("register+set", {"register.keys": 2, "set.read_percent": 5, "slow": True}),
    ]


@pytest.mark.parametrize("is_long", [False, True])
def test_searches_with_time_for_few_seeds_do_not_all_leave_out_the_same(is_long: bool) -> None:
    """Their first seeds differ."""
    drawn = [seed for first in range(19) for seed in seeds("etcd", 8, is_long=is_long, seed=first)]

    assert {plan.kind for plan in drawn} >= CLUSTER_KINDS
    assert "between_rounds" in {name for plan in drawn for name in plan.drawn.episodes}


def test_a_rate_that_the_user_chose_also_holds_in_waits() -> None:
    """A drawn one does not."""
    [drawn], [given] = seeds("etcd", 1), seeds("etcd", 1, rate=900.0)

    assert (drawn.drawn.waiting_rate, given.drawn.waiting_rate, given.rate) == (50, 0, 900)


def test_only_a_cluster_without_a_leader_has_whole_runs_of_crashes_at_messages() -> None:
    """Others have them on their list."""

    class Leaderless(Etcd):
        leader = System.leader

    size = {"workload": "set", "system": "etcd", "world": "local", "nodes": 3}
    given = [Scenario(seed=number, **size) for number in range(25)]

    kinds = [
        plan_seed(seeded, Leaderless(), frozenset(), SeedPosition(seeded.seed)).kind
        for seeded in given
    ]

    assert kinds.count("messages") == 6
