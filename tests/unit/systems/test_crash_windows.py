"""Crash states that fail with one signature are sorted into windows, and each keeps a run."""

import msgspec
from msgspec.structs import replace

from reprise.commands.campaign.judge.run_record import CONTROL, CRASH_STATE, RunRecord
from reprise.commands.campaign.search.spare_runs import (
    RUNS_AT_A_PLACE,
    SPARE_RUNS_MAX,
    SpareRuns,
    with_windows,
)
from reprise.commands.cli.output import window_blocks
from reprise.harness.checkers.signature import Cause
from reprise.harness.records.cause_groups import group_of_one
from reprise.harness.records.crash_windows import (
    WINDOWS_KEPT_MAX,
    CrashPlaces,
    FailedState,
    NodeAtCrash,
    Place,
    windows_of,
)
from reprise.harness.run_result import Summary

DIFFER = Cause("nodes", "replicas-agree")
STEPS = ("rename mark", "create snap", "write snap", "rename snap", "create log", "rename log")
IDLE = NodeAtCrash(Place("", "rename log", "rename mark"), STEPS[:-1], STEPS[1:])
RETURN = "return of a follower"
INSTALL = NodeAtCrash(Place(RETURN, "rename download", "rename mark"), (), STEPS[1:])
"""An install goes on like a local snapshot."""


def at(step, situation=""):
    """Return a node that has just made this step of a snapshot."""
    after, before, *later = STEPS[STEPS.index(step) :]
    earlier = ("rename log", *STEPS[: STEPS.index(step)])
    return NodeAtCrash(Place(situation, after, before), earlier, tuple(later))


def crash(*nodes, stage="load", loss="kill"):
    return CrashPlaces(stage, loss, (*nodes, IDLE))


def failed(*crashes):
    return [FailedState(crash, 1, f"run-{number}") for number, crash in enumerate(crashes)]


def spans(windows):
    return [(window.after, window.before, window.states) for window in windows]


def state(crash, *, valid=False, **fields):
    causes = () if valid else (DIFFER,)
    fields = {"kind": CRASH_STATE, "state": CRASH_STATE, "causes": causes, **fields}
    return RunRecord(1, valid, "", {}, 0.0, crash=crash, **fields)


def test_places_in_a_row_are_one_window():
    """The order of the tries does not matter, nor does a place between them that had none."""
    states = failed(crash(at("write snap")), crash(at("rename mark")))

    windows = windows_of(states, [crash(at("rename snap"))])

    assert spans(windows) == [(["rename mark"], ["rename snap"], 2)]


def test_a_passing_state_between_two_places_separates_them():
    """Each window has a run of its own."""
    states = failed(crash(at("rename mark")), crash(at("write snap")), crash(at("write snap")))

    windows = windows_of(states, [crash(at("create snap"))])

    assert spans(windows) == [
        (["write snap"], ["rename snap"], 2),
        (["rename mark"], ["create snap"], 1),
    ]
    assert [window.run for window in windows] == ["run-1", "run-0"]


def test_a_passing_kill_does_not_split_a_bug_that_needs_a_power_loss():
    """A passing power loss would."""
    lossy = [crash(at(step), loss="power loss") for step in STEPS[:3]]
    states = failed(lossy[0], lossy[2])

    assert len(windows_of(states, [crash(at("create snap"))])) == 1
    assert len(windows_of(states, [lossy[1]])) == 2


def test_a_window_that_recurs_in_many_stages_is_one():
    """Crashes between two snapshots pass."""
    stages = [f"stage {number}" for number in range(20)]
    states = failed(*(crash(at("create snap"), stage=stage) for stage in stages))

    [window] = windows_of(states, [crash(stage=stage) for stage in stages])

    assert (window.states, window.stages) == (20, stages)


def test_an_install_is_not_joined_with_the_local_snapshot_that_it_ends_like():
    """The follower that returns takes local snapshots too, which fail like those of the others."""
    states = failed(crash(INSTALL), crash(at("create snap", RETURN)), crash(at("create snap")))

    assert spans(windows_of(states, [crash()])) == [
        (["create snap"], ["write snap"], 2),
        (["rename download"], ["rename mark"], 1),
    ]


def test_a_failure_is_put_down_to_the_node_whose_place_fails():
    """The crash was aimed at another node, which stood at a harmless place."""
    states = failed(crash(at("create log"), at("rename mark")), crash(at("rename mark")))

    windows = windows_of(states, [crash(at("create log"))])

    assert spans(windows) == [(["rename mark"], ["create snap"], 2)]


def test_a_state_in_two_windows_joins_neither_and_stands_for_neither():
    """It may show the bug of only one of them."""
    local = at("create snap")
    states = failed(crash(local, INSTALL), crash(local), crash(INSTALL))

    assert [window.run for window in windows_of(states, [crash()])] == ["run-1", "run-2"]


def test_a_bug_that_shows_at_every_place_has_one_window():
    """A store that never syncs fails after any power loss."""
    nodes = [*map(at, STEPS[:-1])]
    states = failed(*(crash(node, loss="power loss") for node in nodes))

    assert len(windows_of(states, [crash(node) for node in nodes])) == 1


def test_only_so_many_windows_keep_a_run_and_the_output_counts_the_others():
    """It says where each lies."""
    count = WINDOWS_KEPT_MAX + 2
    states = failed(*(crash(NodeAtCrash(Place("", f"write {n}", "rename"))) for n in range(count)))
    windows = windows_of(states, [crash()] * count)
    group = replace(group_of_one(DIFFER, 1, "run-0"), windows=windows)
    summary = Summary(causes=[msgspec.to_builtins(group)])

    [block] = window_blocks(summary)

    text = " ".join(" ".join(block.lines).split())
    assert f"fails in {count} separate windows" in text
    assert f"showing {WINDOWS_KEPT_MAX}" in text
    assert "2. 1 crash state with a node after write 1 and before rename; stage: load" in text
    assert summary.kept_runs == [f"run-{number}" for number in range(WINDOWS_KEPT_MAX)]


def test_a_single_window_is_shown_only_if_a_seed_has_failed_first():
    """Otherwise the output has its crash already. Earlier releases have stored no windows."""

    def blocks(first_run):
        states = [state(crash(at("create snap")), spare_run="state")]
        groups = with_windows([group_of_one(DIFFER, 1, first_run)], states)
        return window_blocks(Summary(causes=msgspec.to_builtins(groups)))

    assert not blocks("state")
    assert blocks("seed")[0].lines[-1].endswith("kept: state")
    assert not window_blocks(Summary(causes=[{"run": "seed"}]))


def test_a_run_that_stays_anyway_stands_for_its_window_and_a_control_for_none():
    """The failure of a control may be that of the recording."""
    where = crash(at("create snap"))
    control = state(crash(INSTALL), kind=CONTROL, run="control")
    records = [control, state(where, spare_run="spare"), state(where, run="first")]

    [group] = with_windows([group_of_one(DIFFER, 1, "first")], records)

    assert [(window.run, window.states) for window in group.windows] == [("first", 2)]


def test_a_failing_state_is_held_until_its_places_have_enough_runs():
    """One at a further place is held too, but none that passes."""
    spare_runs, record = SpareRuns(), state(crash(at("create snap")), spare_run="run")
    for _ in range(RUNS_AT_A_PLACE):
        assert spare_runs.known().needs_spare(record)
        spare_runs.add(record)

    known = spare_runs.known()
    assert not known.needs_spare(record)
    assert known.needs_spare(state(crash(at("write snap"))))
    assert not known.needs_spare(state(crash(at("write snap")), valid=True))


def test_a_search_holds_only_so_many_spare_runs():
    """Each has the disks of all nodes."""
    spare_runs = SpareRuns()
    for _ in range(SPARE_RUNS_MAX):
        spare_runs.add(state(crash(), spare_run="run"))

    assert not spare_runs.known().needs_spare(state(crash(at("write snap"))))


def test_a_night_can_store_the_places_of_a_state():
    """A search that is resumed needs them for its windows."""
    record = state(crash(at("create snap", RETURN)), spare_run="run")

    assert msgspec.json.decode(msgspec.json.encode(record), type=RunRecord) == record
