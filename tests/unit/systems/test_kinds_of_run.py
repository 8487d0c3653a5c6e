"""Each seed of a system's search is a kind of run, and a passed search says what it
went through.
"""

from __future__ import annotations

from typing import Any

import pytest

from cluster.systems.attributes import check_attributes
from cluster.systems.etcd import Etcd
from cluster.systems.redis import Redis
from cluster.systems.services import further_nodes
from cluster.worlds.tape import Stream
from commands.campaign.search.many_seeds import SearchMode, fresh_attempt
from commands.campaign.seeds.kinds_of_run import (
    CLUSTER_ROUND,
    SIMULATED_ROUND,
    SINGLE_ROUND,
    draw_kind,
)
from commands.campaign.shrink.smaller_scenarios import smaller_scenarios
from commands.campaign.subjects.catalogue import subject_of
from commands.campaign.systems.faults import check_faults, system_faults
from commands.campaign.systems.went_through import went_through
from harness.errors import UserMistake
from harness.scenario import Scenario
from nemesis.episodes.program_schedule import draw_program_episode
from nemesis.episodes.schedule import TURN, WRITES_MAX, Scope

WORKLOADS = ("register", "set")


def seeds(system: str, count: int, **chosen: Any) -> list[Scenario]:
    size = {**subject_of(system).usual_size("local"), **chosen}
    scenario = Scenario(workload="set", system=system, world="local", **size)
    mode = SearchMode(profiles=True, chosen=frozenset(chosen), workloads=WORKLOADS)
    return [fresh_attempt(scenario, number, mode).scenario for number in range(count)]


@pytest.mark.parametrize(("system", "kinds"), [("etcd", CLUSTER_ROUND), ("redis", SINGLE_ROUND)])
def test_every_workload_meets_every_kind_of_run(system: str, kinds: Any) -> None:
    """Each is a scenario that the system accepts."""
    drawn = seeds(system, 2 * len(kinds))
    for scenario in drawn:
        subject_of(system).check(scenario)

    assert {(one.workload, one.options["profile"]) for one in drawn} == {
        (workload, kind) for workload in WORKLOADS for kind in kinds
    }


def test_transactions_on_a_single_node_mostly_run_at_full_speed() -> None:
    """Isolation fails under contention; they still meet faults."""
    scenario = Scenario(workload="append", system="postgresql", world="local", nodes=1)
    drawn = [fresh_attempt(scenario, n, SearchMode(profiles=True)).scenario for n in range(7)]

    kinds = sorted(one.options["profile"] for one in drawn)
    assert kinds == ["dense", *["episodes"] * 2, *["full speed"] * 4]


def test_seeds_draw_the_sizes_and_safe_settings_of_the_system() -> None:
    """And large values and slow operations."""
    drawn = seeds("etcd", 60)

    assert {one.nodes for one in drawn} == {*Etcd.sizes}
    assert {one.options["snapshot_count"] for one in drawn} == {*Etcd.draws["snapshot_count"]}
    assert {"value_bytes", "slow"} <= {name for one in drawn for name in one.options}


def test_what_the_user_chose_stays() -> None:
    """Nemeses that are named one by one strike as they are."""
    chosen = {"nodes": 3, "rate": 7.0, "nemesis": ["kill"], "options": {"snapshot_count": 9}}
    drawn = seeds("etcd", 13, **chosen)

    assert {
        (one.nodes, one.rate, *one.nemesis, one.options["snapshot_count"]) for one in drawn
    } == {(3, 7.0, "kill", 9)}


def test_all_nemeses_become_episodes_with_damage() -> None:
    """No seed is without faults then, and a single node is never damaged."""
    faults = [(one.nodes, check_faults(one)) for one in seeds("etcd", 13, nemesis=["all"])]

    assert all(("damage" in names) == (nodes > 1) for nodes, names in faults)
    assert sum("episodes" in names for _, names in faults) == 12
    assert sum(names == ["episodes", "damage"] for _, names in faults) == 5


def test_episodes_refuse_a_nemesis_that_they_cannot_be_made_of() -> None:
    """It would be dropped in silence."""
    [scenario] = seeds("etcd", 1, nemesis=["episodes", "clients"])

    with pytest.raises(UserMistake, match="nemesis clients: episodes cannot be made of it"):
        check_faults(scenario)


def test_episodes_that_could_do_nothing_are_refused() -> None:
    """The run would be unknown, however long it is."""
    [scenario] = seeds("redis", 1, nemesis=["episodes", "pause"])

    with pytest.raises(UserMistake, match="nemesis episodes: none can be made of these faults"):
        system_faults(scenario, Redis())


def test_names_that_a_system_uses_for_itself_stay_its_own() -> None:
    """Files that had these options or this attribute before Reprise gave them a meaning."""

    class Own(Redis):
        options = {**Redis.options, "burst": 1000, "keys": 100_000}  # noqa: RUF012 - as users do
        services = ("kv", "index")

    check_attributes(Own)
    assert further_nodes(Own) == ()
    for seed in range(30):
        given = Scenario(workload="append+set", system="redis", world="local", nodes=1, seed=seed)
        drawn = draw_kind(given, Own, frozenset(), Stream("kinds", seed))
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
    assert {"the leader never changed", "defragment was not called"} <= {one.words for one in never}


def test_a_search_says_that_maintenance_was_called_and_failed() -> None:
    """That needs another remedy than maintenance which was not called."""
    episodes = {"failed maintenance compact": 3, "failed maintenance defragment": 1}

    _, never = went_through({"episodes": episodes}, Etcd, 3)

    may_come = {one.words: one.may_come for one in never}
    assert may_come["compact was called 3 times and failed each time"] is False
    assert may_come["defragment was called once and failed"] is True


def test_most_simulated_seeds_are_brief_and_some_of_each_kind_are_not() -> None:
    """Their episodes wait for few writes. A length that the user chose makes none brief."""
    size = subject_of("etcd").usual_size("sim")
    scenario = Scenario(workload="set", system="etcd", world="sim", **size)
    drawn = [fresh_attempt(scenario, n, SearchMode(profiles=True)).scenario for n in range(800)]
    chosen = SearchMode(profiles=True, chosen={"time_limit_s"})
    episodes = [one for one in drawn if one.options["profile"] == "episodes"]
    brief = [one for one in episodes if WRITES_MAX in one.options]
    subject_of("etcd").check(brief[0])

    assert 0.8 < len(brief) / len(episodes) < 0.95
    assert max(one.rate * one.time_limit_s for one in brief) <= 600
    for kind in SIMULATED_ROUND:
        assert len({one.time_limit_s for one in drawn if one.options["profile"] == kind}) > 1
    assert all(
        WRITES_MAX not in fresh_attempt(scenario, n, chosen).scenario.options for n in range(20)
    )


def test_an_episode_waits_for_no_more_writes_than_its_scope_allows() -> None:
    """Its other steps are the same."""
    usual, brief = (
        draw_program_episode("node_behind", scope, Stream("episode", 0))
        for scope in (Scope(nodes=("n1", "n2", "n3"), writes_max=most) for most in (0, 7))
    )

    assert (usual[1:3], len(usual)) == (["await-writes 1000", "await-writes 5"], len(brief))
    assert brief[:3] == [usual[0], "await-writes 7", "await-writes 5"]


@pytest.mark.parametrize("chosen", [{}, {"rate": 7.0}, {"nemesis": ["kill"]}])
def test_a_long_simulated_search_begins_with_a_first_look(chosen: dict[str, Any]) -> None:
    """Later seeds are as they are drawn, and so are all if the user has chosen rate or faults."""
    size = {**subject_of("etcd").usual_size("sim"), **chosen}
    for seed in range(len(SIMULATED_ROUND)):
        scenario = Scenario(workload="set", system="etcd", world="sim", seed=seed, **size)
        usual, looking = (
            [fresh_attempt(scenario, number, mode).scenario for number in (0, 1)]
            for look in (False, True)
            for mode in [SearchMode(profiles=True, chosen={*chosen}, first_look=look)]
        )
        subject_of("etcd").check(looking[0])

        for second in (looking[1], usual[1]):  # a first look takes no turn at the first openings
            second.options.pop(TURN, None)
        assert looking[1] == usual[1]
        if chosen:
            assert looking[0] == usual[0]
        else:
            assert (looking[0].time_limit_s, looking[0].nemesis) == (0.5, ["episodes"])


def test_a_joint_run_meets_every_fault_and_transactions_contend_in_a_cluster() -> None:
    """Only runs at full speed and quiet ones have a single workload."""
    size = subject_of("etcd").usual_size("local")
    scenario = Scenario(workload="append+register+set", system="etcd", world="local", **size)
    drawn = [fresh_attempt(scenario, n, SearchMode(profiles=True)).scenario for n in range(130)]
    for one in drawn[: len(CLUSTER_ROUND)]:
        subject_of("etcd").check(one)

    alone = [one for one in drawn if one.workload != scenario.workload]
    assert {one.options["profile"] for one in alone} == {"full speed", "quiet"}
    assert any(one.workload == "append" and one.options.get("keys", 9) <= 2 for one in alone)
    assert {one.options["burst"] for one in drawn} > {1}


def test_shrinking_first_tries_each_workload_alone_with_its_options() -> None:
    """Then it leaves out one at a time."""
    options = {"register.keys": 2, "set.read_percent": 5, "length_max": 4, "slow": True}
    scenario = Scenario(workload="append+register+set", system="etcd", options=options)

    smaller = [(one.workload, one.options) for one in smaller_scenarios(scenario)]

    assert smaller[:4] == [
        ("append", {"length_max": 4, "slow": True}),
        ("register", {"keys": 2, "slow": True}),
        ("set", {"read_percent": 5, "slow": True}),
        ("register+set", {"register.keys": 2, "set.read_percent": 5, "slow": True}),
    ]
