"""SIGTERM ends a command, wherever it falls."""

import subprocess
import sys
from pathlib import Path

import pytest

CAUGHT = """
import asyncio, signal, sys, time
import commands.cli.__main__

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
