"""Runs of the reference cluster, with a record of where and when their seeded bug struck.

The record is kept outside the run, so neither checkers nor pages can read it.
"""

from __future__ import annotations

import json
import os
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from reprise.cluster.reference.bugs import catalogue, strikes
from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.node.process_config import read_process_config

RECORD = "REPRISE_TEST_STRIKES"
"""The variable with the file to which real nodes append their strikes."""


class Struck(NamedTuple):
    """A strike, with its node and the time of the run."""

    node: str
    at_us: int
    index: int
    keys: tuple[str, ...]


@contextmanager
def strikes_in_simulation() -> Iterator[list[Struck]]:
    """Collect the strikes of the simulations in the block."""
    found: list[Struck] = []

    def note(strike: strikes.Strike) -> None:
        frame = sys._getframe()
        while frame and not {"slot", "now_ns", "action"} <= set(frame.f_locals):
            frame = frame.f_back
        if frame:  # else no node acts: a checker is opening the disk that one has left
            step = frame.f_locals
            at_ns = step["now_ns"] + step["slot"].disk.elapsed_ns
            found.append(Struck(step["slot"].name, at_ns // 1000, *strike))

    strikes.listeners.append(note)
    try:
        yield found
    finally:
        strikes.listeners.remove(note)


def node_parts(bug_id: str, compat: str) -> Components:
    """Return the parts of a real node, and let it write its strikes to the `RECORD`."""
    config = read_process_config(sys.argv[-1])

    def note(strike: strikes.Strike) -> None:
        at_us = (time.monotonic_ns() - config.run_start_ns) // config.slowdown // 1000
        with Path(os.environ[RECORD]).open("a") as record:
            record.write(json.dumps([config.node.name, at_us, *strike]) + "\n")

    strikes.listeners.append(note)
    return catalogue.node_parts(bug_id, compat)


def recorded_strikes(record: Path) -> list[Struck]:
    """Return what real nodes have written."""
    lines = record.read_text().splitlines() if record.exists() else []
    return [Struck(*json.loads(line)) for line in lines]
