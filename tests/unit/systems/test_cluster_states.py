"""Which crash states a made-up life has, in which order, and what their outcomes mean."""

import pickle
from itertools import groupby
from math import inf

import msgspec
import pytest
from msgspec.structs import replace

from reprise.cluster.systems.etcd import Etcd
from reprise.cluster.trace import Fault, Repaired, Stopped
from reprise.cluster.worlds.disks import recorded_operations as disks
from reprise.cluster.worlds.disks.crash_images.content import Content
from reprise.cluster.worlds.disks.crash_images.losses import CrashImage
from reprise.cluster.worlds.disks.mounted.stream import Streamed, StreamEnd
from reprise.cluster.worlds.system.node import started
from reprise.cluster.worlds.system.recorded_world import Setup
from reprise.commands.campaign.judge.goals import Goals
from reprise.commands.campaign.judge.run_record import (
    CONTROL,
    CRASH_STATE,
    RECORDING,
    RunRecord,
)
from reprise.commands.campaign.judge.second_tries import after_second_try
from reprise.commands.campaign.judge.verdict import judge
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.mode import OnlyStates, SearchMode
from reprise.commands.campaign.search.planner import Planner
from reprise.commands.campaign.search.sources.checklist import AGES
from reprise.commands.campaign.seeds.recording_plan import plan_recordings
from reprise.commands.campaign.systems.crash_states import aimed_run, resumed_run
from reprise.commands.campaign.systems.crash_states.crash_variants import goal_of, variant_and_kind
from reprise.commands.campaign.systems.crash_states.moments import moments_by_kind
from reprise.commands.campaign.systems.crash_states.recording import (
    ClusterRecording,
    RecordingStage,
)
from reprise.commands.campaign.systems.crash_states.states import PlannedCrash, build_states
from reprise.commands.campaign.systems.crash_states.survey import Survey
from reprise.harness.checkers.acceptance import Sighting
from reprise.harness.checkers.run.episode_facts import SITES_SEEN
from reprise.harness.checkers.signature import Cause
from reprise.harness.history.operation import Operation
from reprise.harness.records.fix_evidence import missing_evidence
from reprise.harness.run_result import RunResult, Summary
from reprise.harness.scenario import Scenario
from reprise.nemesis.episodes.recording_stages import (
    CATCHING_UP,
    CRASH_OF_ALL,
    NEW_LEADER,
    NEW_MEMBER,
    UNDER_LOAD,
)
from reprise.reports.tested import gap_phrases, states_phrase

MS = 1_000_000
NODES = ("n1", "n2", "n3")
GIVEN = Scenario(workload="append", system="etcd", world="local", nodes=3)
PLAN = plan_recordings(GIVEN, Etcd(), ["register", "append", "lock"])
STAGES = [
    RecordingStage(UNDER_LOAD, 0, 1000 * MS),
    RecordingStage(CRASH_OF_ALL, 1000 * MS, 2000 * MS),
    RecordingStage(NEW_MEMBER, 2000 * MS, 3000 * MS, "n2"),
    RecordingStage(CATCHING_UP, 3000 * MS, 4000 * MS, "n3", ("snapshots installed",)),
]
BUG = Cause("nodes", "differs")
AT_LOG = "at write of log while serving"
INSTALL = "return of a follower: create snap* | write snap*"


def disk_with(snapshots_ms, *, mapped=False, cut="", renames=False):
    """Its log gets a byte every 50 ms, and a sync 10 ms later."""

    def made(kind, file, path, at_ms, **fields):
        return disks.FileOperation(kind, file, path, at_ns=at_ms * MS, **fields)

    operations = [made("create", 2, "log", -2, entry=(1, "log")), made("sync", 0, "", -1)]
    for number in range(79):
        byte = {"offset": number, "length": 1, "data_at": 0, "mapped": mapped}
        operations.append(made("write", 2, "log", 50 * number + 5, **byte))
        operations.append(made("fsync", 2, "log", 50 * number + 15))
    for at_ms in snapshots_ms:
        name = f"snap{at_ms}"
        operations.append(made("create", at_ms, name, at_ms, entry=(1, name)))
        operations.append(made("write", at_ms, name, at_ms + 1, length=1, data_at=0))
        if renames:
            names = {"source": name, "old_entry": (1, name), "entry": (1, "state")}
            operations.append(made("rename", at_ms, "state", at_ms + 2, **names))
    operations.sort(key=lambda operation: operation.at_ns)
    recording = disks.FileRecording(operations=operations, start=2, data="", stacks=[])
    return Streamed(recording, b"x", StreamEnd(0, cut))


def life_with(*, obstacle="", zeros=True, **of_disks):
    snapshots = {"n1": [220, 520, 820], "n2": [230], "n3": [3520]}
    scenario = replace(PLAN.scenario(0, seed=1), zeros=zeros)
    planned = [stage.name for stage in STAGES]
    return ClusterRecording(
        scenario=replace(
            scenario, faults=[fault for fault in scenario.faults if fault.value["stage"] in planned]
        ),
        disks={node: disk_with(snapshots[node], **of_disks) for node in NODES},
        history=[
            Operation(time_ns=100 * MS, f="add", value=1),
            Operation(time_ns=120 * MS, f="add", value=1, type="ok"),
            Operation(time_ns=150 * MS, f="add", value=2),
            Operation(time_ns=170 * MS, f="add", value=2, type="ok"),
        ],
        trace=[
            *(replace(started(node, 1), at_ns=0) for node in NODES),
            Stopped(at_ns=2200 * MS, node="n2", incarnation=1, cause="kill", exit_code=-9),
            Fault(at_ns=2500 * MS, node="n2", incarnation=0, action="add", target="n2"),
            replace(started("n2", 2), at_ns=2600 * MS),
        ],
        stages=STAGES,
        setups=[Setup(-1, dict.fromkeys(NODES, CrashImage()), {})],
        logs={},
        boot_ids=dict.fromkeys(NODES, "first boot"),
        home="",
        methods=[],
        program="",
        first_start_ns=0,
        obstacle=obstacle,
    )


def exploration(*, power, ages=None, given=GIVEN):
    mode = SearchMode(only_states=OnlyStates(power=power))
    return Planner(given, None, mode, (), listed={AGES: ages} if ages else None)


def long_search(budget_s, listed=None):
    """Its first seed has begun."""
    mode = SearchMode(profiles=True, is_long=True)
    planner = Planner(GIVEN, None, mode, (), listed=listed, budget_s=budget_s)
    planner.next_attempt()
    return planner


def next_of(states, left_s=inf):
    return states.claim(left_s) and states.next_attempt(left_s)


def recorded(states, attempt, recording, took_s=20.0):
    record = RunRecord(0, True, "", {}, 0.0, kind=RECORDING)
    states.end([AttemptResult(attempt, record, [], took_s=took_s, recording=recording)])


def state_at(at_ms, loss="kill", **more):
    crash = PlannedCrash(at_ms * MS, "n1", UNDER_LOAD, "any", loss, **more)
    return build_states(life_with(), [crash])[0]


def ended(order, valid=True, *causes, is_accepted=False):  # noqa: FBT002 - as in a record
    seen = tuple(
        Sighting(cause=cause.stored, entry="", is_accepted=is_accepted, signature=cause)
        for cause in causes
    )
    about = {"kind": order.kind, "goals": order.goals, "sightings": seen, "what": "no answer"}
    own = () if is_accepted else causes
    return RunRecord(0, valid, "", {}, 0.0, state=CRASH_STATE, causes=own, **about)


def tried(survey, outcome=ended, most=inf):
    """Return the orders with their records, without the control, which passes."""
    records = {}
    while len(records) < most and (order := survey.next_order()):
        survey.learn(record := ended(order) if order.kind == CONTROL else outcome(order))
        records |= {} if order.kind == CONTROL else {order: record}
    return records


def survey_of(life, *, power=True):
    survey = Survey(power=power)
    survey.take(life)
    return survey


@pytest.mark.parametrize(
    ("loss", "sizes"), [("kill", [4, 4, 4]), ("power loss", [3, 3, 3]), ("partial loss", [3, 3, 3])]
)
def test_disks_and_history_are_cut_at_one_moment(loss, sizes):
    """What was pending then has an unknown outcome."""
    state = state_at(160, loss)

    assert [node.disk.files["log"][2].size for node in state.cluster.nodes.values()] == sizes
    adds = [(event.type, event.value) for event in state.history if event.f == "add"]
    assert adds == [("invoke", 1), ("ok", 1), ("invoke", 2), ("info", 2)]
    assert state.crash.place == "after write log[3+1] and before fsync log"
    assert bool(state.cluster.nodes["n1"].boot_id) == (loss == "kill")


def test_a_partial_loss_hits_one_node_and_leaves_zeros_only_if_it_is_meant_to():
    """At 222 ms, n1 has not synced a new snapshot."""

    def snapshots(**how):
        states = [state_at(222, "partial loss", draw=draw, **how) for draw in range(9)]
        files = [state.cluster.nodes["n1"].disk.files.get("snap220") for state in states]
        return {
            b"".join(data for *_, data in file[2].pieces((0, file[2].size)))
            for file in files
            if file
        }

    assert (snapshots(), snapshots(zeros=True)) == ({b""}, {b"\0"})
    assert state_at(160, "partial loss", zeros=True).crash.operations["n2"].lost == []


def test_a_state_knows_who_is_a_member():
    """One that joins or leaves need not serve."""
    nodes = [state_at(at_ms).cluster.nodes["n2"] for at_ms in (1900, 2100, 2300, 2700, 3100)]

    assert [node.membership for node in nodes] == [
        "member",
        "changing",
        "out",
        "changing",
        "member",
    ]
    assert [node.has_rejoined for node in nodes] == [False, False, False, True, True]


def test_an_install_is_another_kind_than_a_local_snapshot_and_comes_first():
    """Both make the same operations."""
    kinds = [*map(str, moments_by_kind(life_with()))]

    local, routine = "create snap* | write snap*", "load: write log | write log"
    assert kinds.index(INSTALL) < kinds.index(local) < kinds.index(routine)


def test_each_kind_is_tried_once_and_equal_states_are_not_repeated():
    """Neither does a second recording repeat them."""
    survey = survey_of(life_with())
    assert survey.counts([]).kinds_tried == 0

    orders = tried(survey)

    counts = survey.counts([*orders.values()])
    assert counts.kinds == counts.kinds_tried == len(moments_by_kind(life_with()))
    assert len({order.state.digest for order in orders}) == len(orders) == counts.states
    assert 0 < counts.power_losses < counts.states
    survey.take(life_with())
    assert not tried(survey)
    survey.take(life_with(), goes_further=True)
    assert "partial loss" in {order.state.crash.loss for order in tried(survey)}


def ways_of(orders):
    return [variant_and_kind(order.goals[0])[0] for order in orders]


@pytest.mark.parametrize("zeros", [True, False])
def test_kills_and_whole_losses_come_before_partial_losses_and_second_lives(zeros):
    """Until these were tried too, the search is thin."""
    survey = survey_of(life_with(zeros=zeros))
    orders = tried(survey)
    ways, records = ways_of(orders), [RunRecord(1, True, "", {}, 0.0), *orders.values()]
    cheap = sum(way in ("kill", "power loss") for way in ways)

    assert {*ways[cheap:]} == {"partial loss", "second life", *["loss with zeros"] * zeros}
    assert [order.state.crash.second_life for order in orders] == [
        way == "second life" for way in ways
    ]
    first, whole = survey.counts(records[: 1 + cheap]), survey.counts(records)
    assert (first.kinds_tried, first.kinds_with_second_life) == (first.kinds, 0)
    assert whole.kinds == whole.kinds_with_partial_loss == whole.kinds_with_second_life
    assert judge(Goals(wanted=survey.goals), records[:-1], 60.0).thin


def test_the_first_state_goes_on_after_a_crash_before_a_rename():
    """Only later work meets the temporary file. The follower's rename is of the same kind."""
    orders = [*tried(survey_of(life_with(renames=True), power=False))]

    assert orders[0].state.crash.kind.endswith("| rename state")
    assert ways_of(orders)[:2] == ["second life", "kill"]


def test_the_second_recording_comes_before_the_dear_states_of_the_first():
    """None of these is forgotten, or tried twice."""
    turns, ways = exploration(power=False).states, []
    while attempt := next_of(turns):
        if attempt.is_recorded:
            recorded(turns, attempt, life_with())
            ways.append("recording")
        else:
            turns.survey.learn(ended(attempt.state))
            ways += ways_of([attempt.state] if attempt.goals else [])

    assert [way for way, _ in groupby(ways)] == ["recording", "kill", "recording", "second life"]
    assert ways.count("second life") <= len(moments_by_kind(life_with()))
    assert all(turns.survey.was_tried(goal.name) for goal in turns.survey.goals)


def test_an_exploration_without_a_budget_tries_dear_states_only_in_its_first_minutes():
    """It tries the others however long they take."""
    undrawn = replace(GIVEN, options={name: values[0] for name, values in Etcd.draws.items()})
    planner, orders = exploration(power=True, given=undrawn), []
    turns = planner.states
    recorded(turns, recording := next_of(turns), life_with())
    planner.spend(300.0, [recording])

    while attempt := next_of(turns):
        turns.survey.learn(ended(attempt.state))
        orders += [attempt.state] if attempt.goals else []

    assert {*ways_of(orders)} == {"kill", "power loss"}


def test_a_recording_that_is_stuck_before_its_control_is_made_again_without_that_stage():
    """A gap names the stage."""
    turns = long_search(180.0).states
    first = next_of(turns, 180.0)
    recorded(turns, first, replace(life_with(), scenario=first.scenario, stages=STAGES[:1]), 100.0)

    second = next_of(turns, 80.0)
    names = [fault.value["stage"] for fault in second.scenario.faults]
    stages = [*STAGES, *(RecordingStage(name, 9000 * MS, 9000 * MS) for name in names)]
    recorded(turns, second, replace(life_with(), scenario=second.scenario, stages=stages))

    assert (second.goals, NEW_LEADER in names) == (("recording 1",), False)
    assert next_of(turns).state
    assert turns.survey.gaps == [
        f"the crash states lack {NEW_LEADER}: the nodes did not recover in the stage '{NEW_LEADER}'"
    ]


def test_the_test_of_a_fix_has_second_lives_only_if_one_has_failed():
    """They take three times as long."""
    orders = [order for order in tried(survey_of(life_with())) if order.state.crash.kind == INSTALL]

    for failed, ways in [(orders[0], {"kill"}), (orders[-1], {"kill", "second life"})]:
        aimed = survey_of(replace(life_with(), scenario=failed.scenario), power=False)
        assert {*ways_of(tried(aimed))} == ways


def test_a_system_without_that_promise_gets_no_power_loss():
    """Its states are all kills."""
    survey = Survey(power=False)
    survey.take(life_with(), goes_further=True)

    assert {order.state.crash.loss for order in tried(survey)} == {"kill"}


def test_a_state_without_a_verdict_leaves_its_kind_to_the_next_recording():
    """Unknown is not tried."""
    survey = survey_of(life_with())

    first = tried(
        survey, lambda order: ended(order, order.state.crash.kind != INSTALL or "unknown")
    )
    survey.take(life_with())
    second = tried(survey)

    assert survey.counts([*first.values()]).unknown == sum(
        order.state.crash.kind == INSTALL for order in first
    )
    assert INSTALL in {order.state.crash.kind for order in second}
    assert all(survey.was_tried(goal.name) for goal in survey.goals)


def test_a_power_loss_is_tried_although_a_kill_leaves_the_same_disks():
    """Only the power loss begins a new boot."""
    kill, power_loss = state_at(170), state_at(170, "power loss")

    disks = [
        [node.disk.digest for node in crashed.cluster.nodes.values()]
        for crashed in (kill, power_loss)
    ]
    assert disks[0] == disks[1]
    assert kill.digest != power_loss.digest


def test_written_zeros_take_no_room_on_the_way_to_a_worker():
    """They do not count towards the limit of a recording."""
    content = Content()
    content.write(0, bytes(8 << 20))

    assert len(pickle.dumps(content)) < 100_000
    assert b"".join(data for _, _, data in content.pieces((0, content.size))) == bytes(8 << 20)


@pytest.mark.slow
def test_each_state_gets_the_whole_recovery_timeout_also_after_a_slow_failure(monkeypatch):
    """A shorter one would also judge the waits of the recording."""
    orders = tried(survey_of(life_with()), lambda order: ended(order, False, BUG))
    timeouts_s = []

    def world(run, *_, **__):
        timeouts_s.append(run.system.recovery_timeout_s)
        raise KeyError("no world")

    monkeypatch.setattr(resumed_run, "real_world", world)
    with resumed_run.tried_state([*orders][-1]) as (record, _):
        assert (record.outcome, "no world" in record.what) == ("error", True)

    assert timeouts_s == [Etcd.recovery_timeout_s]


@pytest.mark.parametrize(
    ("causes", "outcome"), [([BUG], "masked"), ([BUG, Cause("set", "lost")], "failed")]
)
def test_a_state_is_not_blamed_for_a_cause_of_its_recording(causes, outcome):
    """Its history and its disks have inherited that."""
    survey = survey_of(replace(life_with(), causes=frozenset([(BUG, False)])))

    def own(order):
        return resumed_run._own_part(ended(order, False, *causes), order.inherited)

    records = [*tried(survey, own).values()]

    counts = survey.counts(records)
    assert {(record.outcome, record.causes) for record in records} == {(outcome, tuple(causes[1:]))}
    assert (counts.failed if causes[1:] else counts.inherited) == counts.states


def test_a_cause_that_is_accepted_after_other_faults_excuses_no_state():
    """Neither does its run stand for that of the failure."""
    [order] = tried(survey_of(life_with()), most=1)
    failure = ended(order, False, BUG)

    assert resumed_run._own_part(failure, {(BUG, True)}) == failure
    assert resumed_run.is_worth_keeping(failure, {(BUG, True)})


@pytest.mark.parametrize(("second", "failed", "gaps"), [(True, 1, 0), ("unknown", 0, 1)])
def test_a_control_that_has_failed_once_is_a_failed_state_or_a_gap(second, failed, gaps):
    """It is never forgotten."""
    survey = survey_of(life_with())
    control = survey.next_order()
    again = ended(control, second)
    tries = after_second_try(ended(control, False, BUG), again), again

    survey.learn(*tries)

    assert (survey.counts(tries).failed, len(survey.gaps)) == (failed, gaps)


def test_a_night_that_is_continued_remembers_the_crashes_from_before_its_interruption():
    """Its recording is due again, although there was no time for that."""
    states = [*tried(survey_of(life_with()), most=5).values()]
    recording = RunRecord(1, True, "", {}, 0.0, kind=RECORDING, goals=("recording 1",))
    mode, earlier = SearchMode(profiles=True, is_long=True), [recording, *states]

    planner = Planner(GIVEN, None, mode, earlier, listed={}, budget_s=600)

    assert planner.for_next_night(earlier)[AGES] == {state.goals[0]: 1 for state in states}
    assert planner.states.counts(earlier).recordings == 1


@pytest.mark.parametrize(("valid", "is_blocked"), [(False, True), ("unknown", False)])
def test_a_control_that_fails_ends_all_states_and_an_unknown_one_only_its_own(valid, is_blocked):
    """The real crash has passed, so the rebuilt one may lack something."""
    survey = survey_of(life_with())
    control = survey.next_order()
    assert survey.next_order() is None

    survey.learn(record := ended(control, valid, *[BUG] * is_blocked))

    assert resumed_run.is_worth_keeping(record, {(BUG, False)})
    assert (survey.next_order(), survey.is_blocked) == (None, is_blocked)
    assert ["fails when rebuilt" in gap for gap in survey.gaps] == [True] * is_blocked


@pytest.mark.parametrize(
    ("events", "cut", "reason"),
    [
        ([], "", "the nodes did not recover in the stage 'change of members'"),
        ([Repaired(at_ns=2100 * MS, node="n2", incarnation=1)], "", "n2 was repaired"),
        ([], "passed the limit", "n1 passed the limit"),
    ],
)
def test_stages_that_a_recording_has_dropped_are_a_gap_until_another_has_them(events, cut, reason):
    """Their kinds are not even counted."""
    whole = life_with(cut=cut)
    survey = survey_of(replace(whole, stages=STAGES[:2], trace=[*whole.trace, *events]))

    assert survey.gaps == [f"the crash states lack {NEW_MEMBER}, {CATCHING_UP}: {reason}"]
    survey.take(life_with())
    assert not survey.gaps


@pytest.mark.parametrize(
    ("of_life", "power", "losses", "gap"),
    [
        (
            {"mapped": True},
            True,
            {"power loss", "partial loss"},
            "no kills: log is written through memory",
        ),
        ({"mapped": True}, False, set(), "no crash states: log is written through memory"),
        ({"obstacle": "n1 writes elsewhere"}, True, set(), "no crash states: n1 writes elsewhere"),
    ],
)
def test_states_that_may_be_untrue_are_left_out_and_the_list_stays(of_life, power, losses, gap):
    """A gap says why."""
    turns = exploration(power=power).states
    turns.survey.take(life_with(**of_life))

    assert {order.state.crash.loss for order in tried(turns.survey)} == losses
    assert gap in turns.counts([]).gaps[0]
    assert not turns.tries("system leader: kill at write of log while serving")


@pytest.mark.parametrize(
    ("changes", "mode", "gap"),
    [
        ({"world": "sim"}, {}, "they need the world local or docker, and this is sim"),
        ({"world": "ssh"}, {}, "they need the world local or docker, and this is ssh"),
        ({"nemesis": ["kill"]}, {}, "need a search without --nemesis or --scenario"),
        ({}, {"profiles": False}, "need a search without --nemesis or --scenario"),
        ({}, {"is_long": False}, "they need ten seeds"),
    ],
)
def test_a_search_of_a_cluster_without_crash_states_says_why_before_other_gaps(changes, mode, gap):
    """More time would not bring them."""
    mode = SearchMode(**{"profiles": True, "is_long": True, **mode})
    counts = Planner(replace(GIVEN, **changes), 20, mode, ()).states.counts([])
    everyday = {"system": {"kill": "not yet", "burst": "no effect"}}

    gaps = gap_phrases(Summary(crash_states=msgspec.to_builtins(counts), everyday=everyday))

    assert gaps[0].startswith("no crash states: ")
    assert gaps[0].endswith(gap)
    assert [gap.partition(":")[0] for gap in gaps[1:]] == ["no effect", "not yet"]


@pytest.mark.slow
def test_short_nights_try_all_kinds_before_any_twice():
    """Each has time for half of them. The counts tell tonight's kinds from earlier ones."""
    progress, nights = {}, []
    kinds = len(moments_by_kind(life_with()))
    for _ in range(3):
        planner = long_search(600, progress)
        recorded(planner.states, recording := next_of(planner.states), life_with())
        records = [*tried(planner.states.survey, most=kinds).values()]
        nights.append((recording.goals[0], {record.goals[0] for record in records}))
        progress = msgspec.json.decode(msgspec.json.encode(planner.for_next_night(records)))
        counts = planner.states.counts(records)

    (first_turn, first), (second_turn, second), _ = nights
    assert (first_turn, second_turn, first & second) == ("recording 1", "recording 1", set())
    assert first | second <= progress[AGES].keys()
    assert counts.kinds_tried == counts.kinds == kinds >= counts.kinds_tried_earlier > 0
    phrase = states_phrase(Summary(crash_states=msgspec.to_builtins(counts)))
    assert "kinds on earlier nights" in phrase


def test_a_night_begins_with_the_recording_and_the_crashes_that_are_oldest():
    """After a rebuild, those of the build before come first, unless some were never tried."""
    goals = [goal_of(str(kind), "kill") for kind in moments_by_kind(life_with())]
    ages = dict.fromkeys(goals[1:], 1) | {goals[-1]: 9}
    ages |= {goal.replace("kill", "second life", 1): 1 for goal in goals}
    ages |= {"recording 1": 1, "recording 2": 5, "recording 3": 2}
    turns = exploration(power=False, ages=ages).states

    recorded(turns, recording := next_of(turns), life_with())

    assert recording.goals == ("recording 2",)
    assert [order.goals[0] for order in tried(turns.survey)][:2] == [goals[0], goals[-1]]


def test_lives_vary_all_draws_together_and_then_the_workload():
    """Nothing tells which draw brings snapshots."""
    lives = [PLAN.scenario(turn, seed=1) for turn in range(4)]

    drawn = [(life.options["snapshot_count"], life.options["compaction_batch"]) for life in lives]
    assert drawn == [(50, 0), (0, 1), (500, 10), (50, 0)]
    assert [life.workload for life in lives] == ["append", "append", "append", "register"]


def test_the_cheap_states_of_a_recording_come_before_the_next_recording():
    """None is tried while a recording is under way."""
    turns = long_search(180.0).states
    recording = next_of(turns)
    assert (recording.is_recorded, next_of(turns)) == (True, None)

    recorded(turns, recording, life_with())
    turns.survey.learn(ended(next_of(turns).state))

    assert next_of(turns).state.kind == CRASH_STATE


def test_a_recording_that_is_lost_keeps_no_crash_at_a_file_off_the_list():
    """It is not made again."""
    turns = long_search(600.0).states
    while (attempt := next_of(turns)).goals != ("recording 4",):
        recorded(turns, attempt, None)

    assert not turns.tries(f"system: kill {AT_LOG}")


def test_a_short_search_says_that_it_has_no_states_and_keeps_its_list():
    """The recording alone would take its share."""
    turns = long_search(60.0).states

    assert (turns.claim(inf), turns.tries(f"system: kill {AT_LOG}")) == (None, False)
    assert turns.counts([]).gaps == ["no crash states: they need --budget 70s or more"]


@pytest.mark.parametrize(("most", "is_thin"), [(4, True), (inf, False)])
def test_a_search_is_thin_until_each_kind_was_tried(most, is_thin):
    """Its seeds are all valid."""
    survey = survey_of(life_with())
    attempts = [RunRecord(1, True, "", {}, 0.0), *tried(survey, most=most).values()]

    verdict = judge(Goals(wanted=survey.goals), attempts, 60.0)

    assert (verdict.valid, bool(verdict.thin)) == (True, is_thin)


def test_a_crash_at_a_file_is_listed_only_if_no_recording_has_it():
    """Until the recordings have ended, they are expected to. Errors of the disk always stay."""
    planner = long_search(600.0)
    sites = [AT_LOG, "at create of snap* while starting", "at truncate of log while starting"]
    seen = {SITES_SEEN: {"system follower": dict.fromkeys(sites, 1)}}
    planner.checklist.reserve(99, [])
    planner.checklist.learn(99, RunRecord(99, True, "", seen, 0.0))

    def at_files():
        faults = planner.checklist.table()["system follower"]
        return {fault for fault in faults if " while " in fault and " at " in fault}

    assert at_files() == {f"full disk {AT_LOG}"}
    while planner.states.counts([]).recordings_missing:
        if (attempt := next_of(planner.states)).is_recorded:
            recorded(planner.states, attempt, life_with())
        else:
            planner.states.survey.learn(ended(attempt.state))

    assert at_files() == {f"full disk {AT_LOG}", f"kill {sites[2]}", f"power loss {sites[2]}"}


def accepted(order):
    return ended(order, True, Cause("errors", "known"), is_accepted=True)


def accepted_elsewhere(order):
    return ended(order) if order.state.crash.kind == INSTALL else accepted(order)


@pytest.mark.parametrize(
    ("effects", "most", "outcome", "is_clean"),
    [
        (("snapshots installed",), inf, ended, True),
        ((), inf, ended, False),
        (("snapshots installed",), 2, ended, False),
        (("snapshots installed",), inf, accepted, False),
        (("snapshots installed",), inf, accepted_elsewhere, True),
    ],
)
def test_a_recording_is_clean_if_its_stage_took_effect_and_was_tried(
    effects, most, outcome, is_clean
):
    """Otherwise it proves no fix, and neither does an accepted cause at the crash that failed."""
    order = next(
        order for order in tried(survey_of(life_with())) if order.state.crash.kind == INSTALL
    )
    aim, stages = order.scenario.drawn.states, [replace(STAGES[-1], effects=effects)]
    survey = survey_of(replace(life_with(), scenario=order.scenario), power=False)
    records = [*tried(survey, outcome, most).values()]

    judged = judge(aimed_run._goals_of(aim, survey, stages), records)
    verdict = aimed_run.StagePassed(aim.stage, judged, survey.counts(records)).check(None)

    assert verdict.valid == (is_clean or "unknown")
    failed = RunResult(crash_state=msgspec.to_builtins(order.state.crash))
    passed = RunResult(facts=verdict.facts)
    assert (
        missing_evidence(BUG, failed, passed.facts, (), has_exact_faults=True) is None
    ) == is_clean
