"""Code that lacks the crash point of a reproducer is judged at the points that it has instead."""

import shlex

import pytest

from reprise.commands.campaign.repeating.neighbours import NEIGHBOURS_MAX, deciding_run
from reprise.harness.checkers.run.episode_facts import IN_PLACE_OF_CRASH, UNTIL_CRASH
from reprise.harness.records.fix_evidence import NO_FAULTS, UNPROVEN
from reprise.harness.scenario import At, ExactFault, Scenario

MISSED = "write snapshot 2"
BEFORE = {"write log": 3, "fsync log": 3, "write snapshot": 1}


def scenario_with(**value):
    return Scenario(workload="set", faults=[ExactFault(f="any", when=At(time_s=1), value=value)])


def lack_after(scenario, failed, run):
    """`run` returns what a run lacks, and its facts."""
    return deciding_run(scenario, failed, lambda candidate, **_: (None, *run(candidate))).lack


def on_disk(steps, bug=""):
    """Judge a program that takes each of `steps` so often, and fails after a crash at `bug`."""
    tried = []

    def run(scenario):
        operation, files, number = shlex.split(scenario.faults[0].value["steps"][0])[4:]
        tried.append(step := f"{operation} {files} {number}")
        if steps.get(f"{operation} {files}", 0) < int(number):
            return NO_FAULTS, {IN_PLACE_OF_CRASH: {step: steps}}
        return (UNPROVEN if step == bug else None), {"disk_crashes": 1}

    scenario = scenario_with(steps=[f"arm-disk n1 kill before {MISSED}", "await-crash"])
    failed = {"disk_crashes": 1, UNTIL_CRASH: {MISSED: BEFORE}}
    return lack_after(scenario, failed, run), tried[1:]


def test_code_that_reaches_the_crash_point_needs_no_neighbour():
    """Its own run decides."""
    assert on_disk({"write snapshot": 2, "write log": 9}) == (None, [])


def test_code_without_the_added_write_is_crashed_at_its_writes_and_its_new_steps():
    """The sync of the log is neither."""
    steps = {"write snapshot": 1, "write log": 9, "fsync log": 9, "fsync snapshot": 4}

    assert on_disk(steps) == (None, ["write snapshot 1", "write log 2", "fsync snapshot 1"])


def test_code_that_has_not_come_as_far_as_the_failure_proves_nothing():
    """Crashes at the writes of its log would pass."""
    assert on_disk({"write log": 99, "fsync log": 99}) == (NO_FAULTS, [])


def test_a_renamed_file_does_not_look_like_a_fix():
    """The crashes at the other files pass."""
    steps = {"write log": 9, "write image": 2, "write lock": 1}

    assert on_disk(steps, bug="write image 2")[0] == UNPROVEN


@pytest.mark.parametrize("files", [0, NEIGHBOURS_MAX + 1])
def test_no_neighbour_and_too_many_are_no_evidence(files):
    """None of them is run."""
    assert on_disk({f"write file-{number}": 2 for number in range(files)}) == (NO_FAULTS, [])


@pytest.mark.parametrize(
    "value", [{"point": "reg.mid_set", "nth": 2}, {"steps": ["arm-point n1 kill reg.mid_set 2"]}]
)
@pytest.mark.parametrize(
    ("reached", "bug", "lack"),
    [
        (["reg.mid_set"], "", None),
        (["reg.mid_set"], "reg.mid_set", UNPROVEN),
        (["reg.before_get", "reg.after_return"], "", None),
        (["reg.before_get", "reg.after_return"], "reg.after_return", UNPROVEN),
        (["wal.after_fsync"], "", NO_FAULTS),
    ],
)
def test_a_named_point_has_its_earlier_passes_and_its_family(value, reached, bug, lack):
    """The code passes each point once."""

    def run(scenario):
        own = scenario.faults[0].value
        point, nth = own["steps"][0].split()[3:] if "steps" in own else (own["point"], own["nth"])
        if point not in reached or int(nth) > 1:
            return NO_FAULTS, {}
        return (UNPROVEN if point == bug else None), {"crash_points_hit": {point: 1}}

    failed = {"crash_points_hit": {"reg.mid_set": 1}}
    assert lack_after(scenario_with(**value), failed, run) == lack


def test_an_error_of_the_store_is_moved_to_earlier_passes_only():
    """The other points of its family take no error."""
    tried = []

    def run(scenario):
        tried.append(tuple(scenario.faults[0].value.values()))
        return NO_FAULTS, {}

    scenario = scenario_with(point="reg.set_error", nth=2, action="error")

    assert lack_after(scenario, {"crash_points_hit": {"reg.set_error": 1}}, run) == NO_FAULTS
    assert tried[1:] == [("reg.set_error", 1, "error")]
