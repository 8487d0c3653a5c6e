"""A seed stands for one exact run: in another process, under another hash seed, and for the second
time in one process.

Goal: no order of a set or a dictionary, no clock, no address and nothing left over from an earlier
run decides anything.
Method: `fingerprints` prints what identifies each run (fingerprint, history, trace, tape), each
seed run twice; three processes with different PYTHONHASHSEED must print the same.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from reprise.commands.campaign.reference.simulation import simulate
from reprise.harness.scenario import Scenario

PROGRAM = Path(__file__).with_name("fingerprints.py")
HASH_SEEDS = ("0", "1", "4294967295")


def printed(seeds, hash_seed):
    """What the program prints under this hash seed; a difference between two runs of one process
    ends it with a message.
    """
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed}
    command = [sys.executable, str(PROGRAM), str(seeds)]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.slow
def test_a_seed_is_the_same_in_three_processes(thorough):
    """Six runs of each seed are equal byte for byte."""
    seeds = 30 if thorough else 3
    first, *others = [printed(seeds, hash_seed) for hash_seed in HASH_SEEDS]
    assert first.count("\n") == seeds
    for other in others:
        assert other == first


@pytest.mark.slow
def test_a_run_leaves_nothing_behind_in_its_process():
    """The same short scenario twice, with another one between, has one fingerprint."""
    scenario = Scenario(workload="registry", seed=5, time_limit_s=1.5, options={"poison": "none"})
    other = Scenario(workload="set", seed=6, time_limit_s=1.0)
    first = simulate(scenario).results.fingerprint
    simulate(other)
    assert simulate(scenario).results.fingerprint == first


@pytest.mark.slow
def test_another_seed_is_another_run():
    """Otherwise equal fingerprints would prove nothing."""
    runs = [Scenario(workload="registry", seed=seed, time_limit_s=1.0) for seed in (1, 2)]
    assert len({simulate(scenario).results.fingerprint for scenario in runs}) == 2
