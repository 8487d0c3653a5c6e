"""Readings of the simulated clock: each is later than the last, but they do not change a run."""

from __future__ import annotations

import pytest
from simulator_lab import output, python, simulated

pytestmark = [pytest.mark.real, pytest.mark.slow]

READS = """
import os, sys, time
readings = [time.monotonic_ns() for _ in range(int(sys.argv[1]))]
os.urandom(1)
now = time.monotonic_ns()
print(now, readings == sorted(set(readings)))
"""
SPINS = """
import time
began = time.monotonic()
while time.monotonic() < began + 0.1:
    pass
print(round(time.monotonic() - began, 2))
"""


async def printed(hosts, *program):
    return await output(hosts.hosts["n1"], python(*program))


def test_the_next_call_swallows_the_readings_before_it() -> None:
    """So a run does not depend on how many modules Python imports, or how much it prints."""
    few, many = (simulated(printed, READS, count) for count in (2, 500))

    assert few == many


def test_no_two_readings_are_equal() -> None:
    """Also not more of them than fit into a call."""
    assert simulated(printed, READS, 20_000).endswith(" True")


def test_a_loop_that_waits_for_the_clock_ends() -> None:
    """It makes no system call of its own."""
    assert simulated(printed, SPINS) == "0.1"
