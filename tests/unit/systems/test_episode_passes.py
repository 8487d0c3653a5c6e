"""Shrinking leaves out the steps of episodes, and counts faults as the report does."""

from reprise.commands.campaign.shrink.episode_passes import single_crash_points
from reprise.commands.campaign.shrink.minimiser import repeat_passes
from reprise.commands.campaign.shrink.passes import EPISODE_STEPS
from reprise.commands.campaign.shrink.recorded_schedule import RecordedSchedule
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import At, ExactFault, Scenario
from reprise.reports.fault_counts import fault_count

RENAME = "arm-disk all kill after rename state 1"
STEPS = ["sleep 100", "kill all", "sleep 20", "power n1", RENAME, "await-crash", "sleep 3"]
SCHEDULE = RecordedSchedule(
    scenario=Scenario(workload="set"),
    steps=(),
    faults=(
        ExactFault(f="episode", when=At(time_s=1), value={"steps": ["pause n1"]}),
        ExactFault(f="episode", when=At(time_s=2), value={"steps": STEPS}),
    ),
)


def steps_of(schedule):
    return [fault.value["steps"] for fault in schedule.faults]


def test_the_step_that_matters_keeps_its_time():
    """The sleeps before it become one, and an episode without steps goes."""

    def first_failing(candidates):
        return next(
            (candidate for candidate in candidates if "power n1" in str(steps_of(candidate))), None
        )

    smallest = repeat_passes(SCHEDULE, [EPISODE_STEPS], first_failing)

    assert steps_of(smallest) == [["sleep 120", "power n1", "sleep 3"]]


def test_a_crash_point_is_tried_alone_once():
    """It is armed for the whole length of its episode."""
    [alone] = single_crash_points(SCHEDULE)

    assert steps_of(alone) == [[RENAME, "sleep 123", "await-crash"]]
    assert not list(single_crash_points(alone))


def test_each_crash_is_one_fault():
    """Neither its crash point nor the end of a fault counts again."""
    faults = {"cut": 2, "heal": 2}
    facts = {"kills": 4, "power_losses": 5, "crash_points_hit": {"a": 3}, "faults": faults}
    facts["faults_struck"] = {"kill": 4, "power": 5, "cut": 2}

    assert fault_count(RunResult.from_json({"facts": facts})) == 11
