"""A short search meets every kind of fault, or says which it left out."""

from __future__ import annotations

from typing import Any

import pytest

from reprise.cluster.systems.etcd import Etcd
from reprise.cluster.systems.tarantool import Tarantool
from reprise.cluster.trace import Event, Fault
from reprise.cluster.worlds.disks.mounted.device import Device, DeviceFault
from reprise.cluster.worlds.system.node import started
from reprise.cluster.worlds.tape import Stream
from reprise.commands.campaign.search.mode import MIXED, fresh_attempt
from reprise.commands.campaign.systems.faults import episode_scope, faults_left_out, system_faults
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.search_coverage import left_out
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.rejoin import Rejoin, broken_at
from reprise.harness.errors import UserMistake
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.scenario import Drawn, Scenario
from reprise.nemesis.episodes.program_schedule import (
    draw_program_episode,
    program_openings,
)
from reprise.nemesis.episodes.schedule import Scope
from tests.unit.nemesis.test_episodes import FAULTS, NODES, drawn

KINDS = {
    "clean_restarts",
    "crashes_in_recovery",
    "failing_disk",
    "wrong_clocks",
    "all_maintenance",
}


def etcd(**fields: Any) -> Scenario:
    return Scenario(**{"workload": "set", "system": "etcd", "nodes": 3, **fields})


def planned(count: int, **fields: Any) -> list[tuple[str, ...]]:
    """Return the first episodes of those of so many seeds that are of the kind episodes."""
    runs = [fresh_attempt(etcd(**fields), number, MIXED).scenario for number in range(count)]
    return [run.drawn.episodes for run in runs if run.kind == "episodes"]


@pytest.mark.parametrize("world", ["local", "sim"])
def test_the_first_seeds_of_a_search_have_every_kind_of_fault(world: str) -> None:
    """Where failovers are so slow that a seed has one episode, that takes more seeds."""
    wanted = {*KINDS, "state_transfer", "member_replaced", "elections", "between_rounds"}

    assert {name for names in planned(11, world=world) for name in names} >= wanted
    assert {names[0] for names in planned(34, world=world) if names} >= wanted


def test_a_misspelt_kind_of_episode_is_refused() -> None:
    """It would be left out in silence."""
    with pytest.raises(UserMistake, match=r"drawn\.episodes: .*elections"):
        episode_scope(
            resolve(etcd(nemesis=["episodes"], drawn=Drawn(episodes=("election",))), Etcd())
        )


def test_a_crash_comes_in_each_maintenance_operation() -> None:
    """A short search has time for one such episode."""
    scope = Scope(nodes=NODES, verbs=FAULTS, maintenance=("compact", "defragment", "hand_over"))

    steps = draw_program_episode("all_maintenance", scope, Stream("episode", 0))

    begun = [step.split()[-1] for step in steps if step.startswith("maintain")]
    assert sorted(begun) == sorted(scope.maintenance * 2)


def test_failovers_are_interrupted_at_different_syncs() -> None:
    """Each crash is followed by another failover."""
    scope = Scope(nodes=NODES, verbs=FAULTS)

    steps = draw_program_episode("interrupted_failovers", scope, Stream("episode", 0))

    armed = [place for place, step in enumerate(steps) if step.startswith("arm-disk")][:3]
    assert len({steps[place].split()[-1] for place in armed}) == 3
    assert {steps[place + 4] for place in armed} == {"restore majority"}


def test_a_single_node_has_every_kind_in_two_runs_and_maintenance_first() -> None:
    """They lack those that need a cluster, and the errors of disks, which its list has."""
    first, second = planned(3, nodes=1)

    assert first[0] == "all_maintenance"
    assert {*first, *second} >= {*KINDS, "torn_writes"} - {"failing_disk"}


def test_no_sync_fails_where_a_power_loss_is_not_survived() -> None:
    """A failed sync ends with a reboot."""
    scope = Scope(nodes=NODES, verbs=("kill", "arm-error"), maintenance=("compact",))
    steps = [step.split() for episode in drawn(scope) for step in episode]

    assert {words[2] for words in steps if words[0] == "arm-error"} == {"full"}


def test_no_disk_fails_where_no_node_may_be_stopped() -> None:
    """A node is killed before its full disk is healed."""
    spared = Scope(nodes=NODES, verbs=("pause", "arm-error"), maintenance=("compact",))

    assert "arm-error" not in {
        step.split()[0] for episode in drawn(spared, each=3) for step in episode
    }
    assert "failing_disk" in program_openings(Scope(nodes=NODES, verbs=("kill", "arm-error")))


def test_only_searches_of_a_shipped_system_draw_what_its_vendor_also_promises() -> None:
    """A plain run has no such faults, and neither has a user's subclass."""

    class Own(Etcd):
        pass

    def needs(system: Etcd, **options: Any) -> frozenset[str]:
        return system_faults(
            resolve(etcd(nemesis=["episodes"], options=options), system)
        ).package.needs

    assert "realtime" in needs(Etcd(), profile="episodes")
    assert "realtime" not in needs(Etcd()) | needs(Own(), profile="episodes")
    assert {"disk", "realtime"}.isdisjoint(system_faults(resolve(etcd(), Etcd())).names)
    assert faults_left_out(etcd(nemesis=["all"]), Own())[1] == []


def test_a_search_says_how_to_get_the_faults_and_workloads_that_it_lacked() -> None:
    """Faults that it draws but has not come to are told apart from those that it never draws."""
    scenario = Scenario(workload="set", system="tarantool", world="local", nodes=1)
    facts = {"kills": 1, "faults": {"pause": 1}, "faults_struck": {"kill": 1, "pause": 1}}

    never = left_out(scenario, Tarantool(), facts, {"set"})

    missed, not_drawn, _, backups, workloads = (gap.message for gap in never)
    assert [gap.may_come for gap in never] == [True, False, False, False, False]
    assert missed == (
        "no node had a clean stop, a crash in a recovery or a crash at a message: search longer"
    )
    assert not_drawn == (
        "faults not drawn: cut-clients, disk, wrong-clock "
        "(add them to the attribute faults, or give "
        "--nemesis all)"
    )
    assert backups.endswith("that needs the methods save_backup and restore_backup")
    assert "append (txn)" in workloads
    assert "set (" not in workloads


def test_damaged_files_excuse_nothing_that_came_before() -> None:
    """They excuse all that follows."""
    trace = [Fault(at_ns=10, node="n1", incarnation=0, action="disk-flip", target="n1")]

    assert (broken_at(trace, 9), broken_at(trace, 11)) == (set(), {"n1"})


def test_a_failing_disk_excuses_its_node_until_it_starts_with_a_healed_one() -> None:
    """Or one such episode would hide what that node does in the rest of the run."""

    def fault(action: str) -> Fault:
        return Fault(node="n1", incarnation=0, action=action, target="n1")

    trace: list[Event] = [fault("disk-eio"), started("n1", 2), fault("disk-heal"), started("n1", 3)]

    assert [broken_at(trace[:end]) for end in range(5)] == [set(), *[{"n1"}] * 3, set()]
    assert broken_at([fault("disk-flip"), *trace]) == {"n1"}
    waited = [Operation(process=NEMESIS, f="catch-up", type="info", value={"behind": {"n1": "x"}})]
    for end, valid in ((3, True), (4, False)):
        run = Run(nodes=("n1",), history=2 * waited, trace=trace[:end], options={}, final_state={})
        assert Rejoin(1).check(run).valid is valid


def test_a_sync_that_fails_once_leaves_its_files_without_space() -> None:
    """Only files of the pattern are hit, and each error is counted."""
    device = Device()
    device.faults.append(DeviceFault("eio", "*/*.wal", once=True))
    assert [device.fsync_fails(path) for path in ("log/1.wal", "log/1.snap")] == [True, False]

    device.report_failure("log/1.wal")

    assert not device.fsync_fails("log/1.wal")
    with pytest.raises(OSError, match="no space"):
        device.accepted("log/2.wal", 1)
    assert device.errors == 2


def test_a_fault_that_struck_is_not_listed_as_not_drawn() -> None:
    """The nemesis ``timed`` makes partitions too."""
    never = left_out(
        etcd(nemesis=["timed"]),
        Etcd(),
        {"faults": {"cut": 78}, "faults_struck": {"cut": 78}},
        {"set"},
    )

    [not_drawn] = [gap.message for gap in never if gap.message.startswith("faults not drawn")]
    assert ("partition" in not_drawn, "pause" in not_drawn) == (False, True)
