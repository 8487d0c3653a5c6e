"""A regression test gets as many seeds as the measured rate of its failure needs."""

import runpy
from itertools import cycle, repeat
from random import Random
from statistics import fmean

import pytest

from reprise.commands.campaign.shrink.regression_test import write_test
from reprise.commands.campaign.shrink.seed_count import measure_rate, other_seeds, seed_count
from reprise.harness.records.failure_cause import Cause
from reprise.harness.records.shrunk import FailureRate
from reprise.harness.scenario import Scenario, dump_scenario
from reprise.harness.store import RunFolder

CLUSTER = Scenario(workload="set", seed=7)
SIMULATED = Scenario(workload="set", system="redis", world="sim")
REAL = Scenario(workload="set", system="redis", world="local")


def measured(failures):
    return measure_rate(CLUSTER, failures, lambda _words: None)


@pytest.mark.parametrize(
    ("failed", "runs", "count"), [(9, 9, 5), (2, 2, 17), (3, 9, 39), (30, 90, 19), (5, 63, 133)]
)
def test_a_rare_failure_gets_more_seeds(failed, runs, count):
    """So does one whose rate rests on few runs."""
    seeds = seed_count(CLUSTER, FailureRate(failed, runs))

    assert (seeds.count, seeds.is_enough) == (count, True)
    assert seeds.sentences() == [
        f"{failed} of {runs} other seeds failed in the same way, so the test has {count} seeds"
    ]


@pytest.mark.slow
@pytest.mark.parametrize("rate", [0.03, 0.08, 0.3, 0.6, 0.9])
def test_the_bug_passes_less_than_one_test_in_a_hundred(rate):
    """The chance is computed from the true rate, which the measurements do not know."""
    random = Random(0)
    failures = (random.random() < rate for _ in repeat(None))
    counts = [seed_count(CLUSTER, measured(failures).others).count for _ in range(50)]

    assert fmean((1 - rate) ** count for count in counts) < 0.01


def test_a_rare_failure_is_measured_for_longer():
    """The seed of the shrunk run is not among those that are tried."""
    assert measured(repeat(True)).others == FailureRate(6, 6)
    assert measured(cycle([False] * 9 + [True])).others.failed >= 8
    assert measured(repeat(False)).others == FailureRate(0, 200)
    assert other_seeds(CLUSTER) == range(8, 208)


def test_an_interrupt_keeps_what_was_measured():
    """The caller learns of it."""

    def failures():
        yield from (True, False)
        raise KeyboardInterrupt

    assert measured(failures()) == (FailureRate(1, 2), True)


@pytest.mark.parametrize(
    ("scenario", "others", "count", "advice"),
    [
        (CLUSTER, FailureRate(2, 200), 200, "too rare"),
        (CLUSTER, FailureRate(0, 0), 30, "longer --budget"),
        (SIMULATED, FailureRate(0, 200), 200, "too rare"),
        (REAL, FailureRate(1, 9), 30, "longer --budget"),
    ],
)
def test_a_test_with_too_few_seeds_says_so(tmp_path, scenario, others, count, advice):
    """Its seeds are bounded, and it advises what to do."""
    run = RunFolder(tmp_path)
    run.write_scenario(dump_scenario(scenario))

    test = write_test(run, scenario, Cause("set", "lost"), others)

    assert runpy.run_path(str(test))["SEEDS"] == range(scenario.seed, scenario.seed + count)
    assert "all of them may pass despite the bug" in test.read_text()
    assert advice in test.read_text()
