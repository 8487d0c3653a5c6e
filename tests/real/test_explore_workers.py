"""The workers of an exploration end, at whatever moment their signal comes."""

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow]

PROGRAM = """
import os, signal, sys, types
from reprise.commands.campaign.explore.program.workers import ExplorationWorkers
from reprise.commands.campaign.explore.program.workplace import Workplace

def miss_the_signal():
    signal.signal(signal.SIGTERM, signal.SIG_IGN)

trials = types.SimpleNamespace(
    workplace=Workplace(sys.argv[1]),
    remove_files=lambda: print("tidied up"),
    miss_the_signal=miss_the_signal,
)
for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
    signal.signal(number, signal.default_int_handler)
"""


def printed_by(code, folder):
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM + code, folder],
        cwd=Path(__file__).parents[2],
        capture_output=True,
        text=True,
        timeout=60,
        check=True,
    )
    return done.stdout + done.stderr


@pytest.mark.long("explore")
@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGHUP"])
def test_a_signal_just_after_the_fork_ends_the_worker(tmp_path, name):
    """Python drops what the inherited handler raises there."""
    code = f"""
os.register_at_fork(after_in_child=lambda: signal.raise_signal(signal.{name}))
with ExplorationWorkers(trials, 1):
    os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)
"""
    assert printed_by(code, tmp_path) == "tidied up\n"


def test_an_idle_worker_ends_though_it_misses_its_signal(tmp_path):
    """A signal that comes just before a read does not interrupt it."""
    code = """
with ExplorationWorkers(trials, 2) as workers:
    workers.ask_all(miss_the_signal)
"""
    assert printed_by(code, tmp_path) == "tidied up\n"


def test_ctrl_c_while_workers_are_forked_is_not_lost_and_leaves_none(tmp_path):
    """A program that has imported Reprise may go on after it."""
    code = """
from reprise.cluster.worlds.linux.orphans import children
workers = ExplorationWorkers(trials, 2)
os.register_at_fork(after_in_parent=lambda: signal.raise_signal(signal.SIGINT))
try:
    with workers:
        pass
except KeyboardInterrupt:
    print(children(ended=True))
"""
    assert printed_by(code, tmp_path) == "tidied up\n[]\n"
