"""SIGTERM ends a command, wherever it falls."""

import subprocess
import sys
from pathlib import Path

import pytest

CAUGHT = """
import asyncio, signal, sys, time
import reprise.commands.cli.__main__

async def library():
    try:
        signal.raise_signal(signal.SIGTERM)
    except BaseException:
        pass
    if sys.argv[1] == "blocks":
        time.sleep(60)
    await asyncio.sleep(0.1)
    print("went on")

try:
    asyncio.run(library())
except KeyboardInterrupt:
    print("interrupted")
"""


@pytest.mark.parametrize("then", ["waits", "blocks"])
def test_a_library_that_catches_everything_cannot_drop_it(then) -> None:
    """A search of NATS went on for a quarter of an hour after one."""
    command, root = [sys.executable, "-c", CAUGHT, then], Path(__file__).parents[3]

    assert subprocess.check_output(command, cwd=root, text=True) == "interrupted\n"


IN_A_COMMAND = """
import asyncio, signal, sys, threading, time
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.commands.cli.reference import bugs
from reprise.commands.cli.__main__ import main

class Finalized:
    def __del__(self):
        signal.raise_signal(signal.SIGINT)

def in_a_finalizer(_context):
    Finalized()
    time.sleep(600)

def beside_a_thread(_context):
    threading.Thread(target=time.sleep, args=(600,)).start()
    signal.raise_signal(signal.SIGINT)

class World(WallTimeline):
    name = "sim"
    def _close(self):
        signal.raise_signal(signal.SIGTERM)
        raise OSError("no answer")

def in_a_cleanup(_context):
    World().run(asyncio.sleep(0))

bugs.command.invoke = globals()[sys.argv.pop()]
sys.exit(main())
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("where", "says"),
    [
        ("in_a_finalizer", "interrupted\n"),
        ("beside_a_thread", "interrupted\n"),
        ("in_a_cleanup", "interrupted; the cleanup failed (no answer)"),
    ],
)
def test_one_signal_ends_the_process(where, says) -> None:
    """Python would drop the first, and wait for the thread of the second."""
    command = [sys.executable, "-c", IN_A_COMMAND, "bugs", "list", where]
    done = subprocess.run(
        command, cwd=Path(__file__).parents[3], capture_output=True, timeout=60, check=False
    )

    assert (done.returncode, says.encode() in done.stderr) == (130, True), done.stderr
