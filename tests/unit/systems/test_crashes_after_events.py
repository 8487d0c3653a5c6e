"""A search crashes the nodes of a store just after each kind of Raft event that they print."""

from pathlib import Path
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from reprise.cluster.raft_events import KINDS, EntriesApplied, NodeStarted, UnreadLine
from reprise.cluster.trace import Reported, Stopped
from reprise.cluster.worlds.disks.mounted.crash_gate import CrashGate
from reprise.cluster.worlds.event_watch import EventWatch
from reprise.cluster.worlds.tape import Stream
from reprise.cluster.worlds.world import AwaitedEvent, DiskCrash
from reprise.commands.campaign.judge.run_record import TRIAL, RunRecord
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.mode import SearchMode
from reprise.commands.campaign.search.planner import Planner
from reprise.commands.campaign.search.sources.checklist import MISSES_MAX
from reprise.commands.campaign.seeds.kinds_of_run import WITH_EVENTS
from reprise.commands.campaign.systems.faults import planned_faults_of
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.episode_effects import EpisodeFacts
from reprise.harness.checkers.run.episode_facts import (
    EVENTS_SEEN,
    PLANNED_BEGUN,
    PLANNED_DONE,
    PLANNED_FIRED,
    PLANNED_MISSED,
)
from reprise.harness.checkers.run.event_sites import EventSites
from reprise.harness.errors import UserMistake
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.scenario import Drawn, Scenario
from reprise.nemesis.episodes.crash_points import LearnedSteps
from reprise.nemesis.episodes.crashes import Crashes
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.listed_faults import effect_of, is_at_event
from reprise.nemesis.episodes.planned_fault_steps import draw_planned_fault
from reprise.nemesis.episodes.planned_faults import PLANNED_FAULTS
from reprise.nemesis.episodes.steps import check_steps
from reprise.reports import tested

STORE = str(Path(__file__).parents[3] / "examples/raft_store/system.py")
NODES = ("n1", "n2", "n3")
APPLIED = b'{"raft":"applied","index":1}\n'


def planner(world="local"):
    scenario = Scenario(workload="register", system=STORE, world=world, nodes=3)
    return Planner(scenario, None, SearchMode(profiles=True), ())


def seen(*kinds):
    return {EVENTS_SEEN: {"system": {f"after the event {kind}": 1 for kind in kinds}}}


def finish(search, attempt, facts):
    record = RunRecord(attempt.scenario.seed, True, "", facts, 0.0)
    search.learn_from_seed(AttemptResult(attempt, record, []))


def run_of(history=(), trace=(), raft_events=()):
    return Run(
        nodes=NODES,
        history=history,
        trace=trace,
        options={},
        final_state={},
        raft_events=raft_events,
    )


def awaited(log, kind="applied"):
    return AwaitedEvent(kind, str(log), log.stat().st_size)


def append(log, text):
    with log.open("ab") as file:
        file.write(text)


@pytest.fixture
def log(tmp_path):
    """It has an event from before the crash was armed."""
    (tmp_path / "node.log").write_bytes(APPLIED)
    return tmp_path / "node.log"


def test_only_a_new_whole_event_of_the_kind_counts(log):
    """The rest of a line may come with a later write."""
    watch = EventWatch(awaited(log))
    append(log, b'applied\n{"raft":"committed","index":2}\n{"raft":"applied"}\n' + APPLIED[:12])
    assert not watch.has_come()

    append(log, APPLIED[12:])
    assert watch.has_come()


def test_an_event_is_found_in_a_truncated_log(log):
    """The log is then read from its beginning."""
    append(log, APPLIED)
    watch = EventWatch(awaited(log))
    log.write_bytes(APPLIED)

    assert watch.has_come()


def test_the_disk_crashes_at_the_first_operation_after_the_event(log):
    """So the disk is as it was at the line, however late the nemesis looks."""
    gate, crash = CrashGate(), DiskCrash("write", event=awaited(log))
    gate.arm(crash)
    assert gate.meet("write", "wal") is None

    append(log, APPLIED)
    assert gate.meet("", "wal") is None, "that is no change of the disk"
    assert gate.meet("fsync", "wal") is crash
    assert gate.meet("fsync", "wal") is None


def test_the_disk_counts_only_the_operations_after_the_event(log):
    """Any operation on any file is a step."""
    gate, crash = CrashGate(), DiskCrash("write", number=3, event=awaited(log))
    gate.arm(crash)
    assert [gate.meet("write", "wal") for _ in range(3)] == [None] * 3

    append(log, APPLIED)
    steps = [gate.meet(operation, "snapshot") for operation in ("create", "fsync", "rename")]
    assert steps == [None, None, crash]


def test_a_run_tells_which_kinds_its_nodes_have_printed():
    """A store declares nothing, and one without events adds no crash site."""
    bodies = [NodeStarted(), EntriesApplied(index=1), EntriesApplied(index=2), UnreadLine(line="")]
    events = [Reported(at_ns=0, node="n1", incarnation=1, body=body) for body in bodies]

    assert EventSites().check(run_of(raft_events=events)).facts[EVENTS_SEEN] == {
        "system": {"after the event started": 1, "after the event applied": 2}
    }
    assert not EventSites().check(run_of()).facts


def test_the_next_seed_takes_the_crashes_after_the_kinds_that_were_seen():
    """They wait for no turn of the list, and take none away."""
    search = planner()
    first, second = search.next_attempt(), search.next_attempt()
    assert not any(map(is_at_event, second.scenario.drawn.entries))

    finish(search, first, seen("committed", "leader"))

    assert search.next_attempt().scenario.drawn.entries == (
        "system: power loss after the event leader",
        "system: power loss after the event committed",
        "system: kill after the event leader",
        "system: kill after the event committed",
    )
    rest = max(search.next_attempt().scenario.drawn.entries for _ in range(2))
    assert rest, "the list has kept its turn"
    assert not any(map(is_at_event, rest))


@pytest.mark.parametrize("world", ["local", "sim"])
def test_the_trial_of_joint_workloads_shows_the_kinds(world):
    """It ends long before the first seed."""
    search = planner(world)
    record = RunRecord(0, True, "", seen("committed"), 0.0)
    search.checklist.learn_events(replace(record, state=TRIAL))

    assert search.next_attempt().scenario.drawn.entries == (
        "system: power loss after the event committed",
        "system: kill after the event committed",
    )


def test_crashes_after_events_leave_room_for_the_rest():
    """They fill more seeds than the two that one core has for them."""
    search = planner()
    finish(search, search.next_attempt(), seen(*KINDS))
    first, second = search.next_attempt(), search.next_attempt()
    assert all(map(is_at_event, first.scenario.drawn.entries + second.scenario.drawn.entries))
    assert not any(map(is_at_event, search.next_attempt().scenario.drawn.entries))

    finish(search, first, {PLANNED_DONE: dict.fromkeys(first.scenario.drawn.entries, 1)})
    assert is_at_event(search.next_attempt().scenario.drawn.entries[0])


def test_with_events_the_list_begins_at_once_with_installs_and_members():
    """Each has a seed of its own, since a node that is stuck takes a whole timeout to show."""
    search = planner()
    finish(search, search.next_attempt(), seen("started"))
    taken = [search.next_attempt().scenario.drawn.entries for _ in range(3)]

    assert "system: interrupted installs after the event started" in taken[0]
    assert "system: restart while a member is out" in taken[1]
    assert not taken[2], "random episodes keep their turn"


def first_random_seed(world, *kinds):
    search = planner(world)
    search.checklist.learn_events(replace(RunRecord(0, True, "", seen(*kinds), 0.0), state=TRIAL))
    scenarios = (search.next_attempt().scenario for _ in range(9))
    return next(scenario for scenario in scenarios if scenario.kind == "episodes")


def test_only_events_that_tell_of_entries_lighten_the_load():
    """With those of elections alone, as from etcd's log, the history must show a mistake."""
    assert first_random_seed("local", "applied").drawn.writes_max
    assert first_random_seed("local", "applied").rate in WITH_EVENTS.rates_hz
    assert not first_random_seed("local", "leader").drawn.writes_max


def test_random_episodes_begin_with_elections_if_the_list_tests_the_logs():
    """A minute has time for few of them."""
    assert "elections" in first_random_seed("local", "acknowledged").drawn.episodes
    assert "elections" not in first_random_seed("local", "applied").drawn.episodes


@pytest.mark.parametrize(
    ("kind", "fault"),
    [
        ("acknowledged", "crash of an old leader"),
        ("voted", "crash of an old leader"),
        ("acknowledged", "second crash"),
        ("applied", "interrupted snapshots"),
    ],
)
def test_a_fault_at_logs_is_listed_once_its_event_was_seen(kind, fault):
    """Its steps are valid, also as a repeat draws them."""
    search, name = planner(), f"system: {fault} after the event {kind}"
    assert name not in search.checklist.wanted()

    finish(search, search.next_attempt(), seen(kind))
    scenario = search.next_attempt().scenario

    [planned] = [each for each in planned_faults_of(resolve(scenario)) if each.name == name]
    for is_repeat in (False, True):
        steps = draw_planned_fault(planned, "n1", 20, Stream(kind, 1), is_repeat=is_repeat)
        check_steps({"steps": steps}, NODES)


def test_a_simulated_search_does_not_depend_on_when_other_seeds_end():
    """Or `--jobs` would change its seeds."""
    early, late = planner("sim"), planner("sim")
    finish(early, early.next_attempt(), seen("applied"))
    late.next_attempt()

    assert [early.next_attempt() for _ in range(3)] == [late.next_attempt() for _ in range(3)]


def test_a_kind_that_does_not_come_again_is_given_up():
    """It is a gap, and more time is not asked for."""
    search = planner()
    finish(search, search.next_attempt(), seen("installed"))
    name, tries = "system: kill after the event installed", 0
    for _ in range(400):
        attempt = search.next_attempt()
        entries = attempt.scenario.drawn.entries
        if search.checklist.is_repeating:
            break
        tries += name in entries
        done = dict.fromkeys((entry for entry in entries if entry != name), 1)
        missed = dict.fromkeys({name} & {*entries}, 1)
        facts = {PLANNED_BEGUN: done | missed, PLANNED_DONE: done, PLANNED_MISSED: missed}
        finish(search, attempt, facts)

    assert tries == MISSES_MAX
    assert name not in search.checklist.wanted()
    assert search.checklist.table()["system"]["kill after the event installed"] == "no effect"


@pytest.mark.parametrize("struck", [{}, {"n1": "event voted"}])
def test_the_kill_that_brings_the_event_about_is_not_the_fault(struck):
    """Only the armed crash counts."""
    entry = {"entry": "system: kill after the event voted"}
    done = {"steps": [], "counts": {}, "nodes": ["n1"], "struck": struck}
    history = [
        Operation(process=NEMESIS, type="info", f="episode", time_ns=at_ns, value=value)
        for at_ns, value in ((0, entry), (100, entry | done))
    ]
    trace = [Stopped(cause="kill", exit_code=-9, at_ns=5, node="n1", incarnation=1)]
    facts = EpisodeFacts(effect_of).check(run_of(history, trace)).facts

    assert (PLANNED_FIRED in facts, PLANNED_MISSED in facts) == (bool(struck), not struck)


@pytest.mark.parametrize("is_repeat", [False, True])
@pytest.mark.parametrize("nodes", [1, 3])
def test_each_kind_has_steps_that_arm_its_crash(nodes, is_repeat):
    """A single node has no peers that could elect it."""
    entries = [f"system: power loss after the event {kind}" for kind in KINDS]
    drawn = Drawn(kind=PLANNED_FAULTS, entries=tuple(entries))
    scenario = Scenario(
        workload="register",
        system=STORE,
        world="local",
        nodes=nodes,
        nemesis=["episodes"],
        drawn=drawn,
    )

    for kind, planned in zip(KINDS, planned_faults_of(resolve(scenario)), strict=True):
        steps = draw_planned_fault(planned, "n1", 20, Stream(kind, 1), is_repeat=is_repeat)
        check_steps({"steps": steps}, NODES[:nodes])
        [armed] = [step for step in steps if step.startswith("arm-event")]
        assert armed.endswith(f" power {kind}")
        assert steps[-2].startswith("await-crash")


def test_a_step_with_an_unknown_kind_is_refused():
    """The message suggests the right one."""
    with pytest.raises(UserMistake, match="applied"):
        check_steps({"steps": ["arm-event all kill aplied"]}, NODES)


def test_events_are_not_learned_as_lines_of_the_log():
    """Their many forms would crowd out the other crash points."""
    world = Mock(capabilities={"disk-ledger"}, now_ns=lambda: 0, disk_records=lambda *_: [])
    world.log_lines.return_value = ([APPLIED.decode().strip(), "log opened"], 0)
    crashes = Crashes(Faults(world))
    crashes.enter(["n1"], "start")
    crashes.enter(["n1"])

    points = [crashes.learned.choose("start", Stream("point", seed)) for seed in range(9)]
    assert {point.pattern for point in points} == {"log.*?opened"}


@pytest.mark.parametrize("seed", range(5))
def test_the_files_of_a_snapshot_fail_in_turn(seed):
    """So three failed installs meet all three."""
    learned, files = LearnedSteps(), ["log.new", "snapshot.new", "store.new"]
    learned.see("snapshot", [Mock(operation="fsync", path=path) for path in files], [], 1)

    points = [learned.choose_files("snapshot", "fsync", Stream("error", seed)) for _ in files]

    assert sorted(point.pattern for point in points) == files


def test_gaps_name_the_events():
    """Other crash sites are only counted."""
    rows = [
        tested.TestedRow("store", "", {"not yet": ["burst"]}),
        tested.TestedRow("store", "the event applied", {"tried": ["kill"]}),
        tested.TestedRow("store", "the event installed", {"not yet": ["power loss", "kill"]}),
    ]

    assert tested._phrase_of(tested.TestedTable([], rows, []), "not yet") == (
        "not yet: store (burst, power loss and kill after the event installed)"
    )
