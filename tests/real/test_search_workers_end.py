"""The processes of a search are gone when the search is, however it ended."""

from __future__ import annotations

import os
import select
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from reprise.commands.cli.exit_codes import Exit

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("runs")]

GONE_S = 60.0
"""How long workers may take to notice, on a busy machine."""


def searching(store: Path) -> subprocess.Popen[bytes]:
    """A search that has run its first seeds."""
    arguments = ["set", "--budget", "1h", "--time-limit", "1", "--jobs", "2", "--store", str(store)]
    search = subprocess.Popen(
        [sys.executable, "-P", "-m", "reprise.commands.cli", "search", *arguments],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        start_new_session=True,
    )
    assert search.stderr is not None
    first = next(line for line in search.stderr if not line.startswith(b"searching set: 0 "))
    assert first.startswith(b"searching set"), "no seed was run"
    return search


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM, signal.SIGHUP, signal.SIGINT])
def test_workers_end_with_their_search(tmp_path: Path, number: signal.Signals) -> None:
    """No process keeps its standard output open; unless it was killed, it prints its results."""
    with searching(tmp_path / "store") as search:
        assert search.stdout is not None
        assert search.stderr is not None
        try:
            search.send_signal(number)
            ready, _, _ = select.select([search.stdout], [], [], GONE_S)
            assert ready, "somebody still holds the pipe"
            lines = search.stdout.read().splitlines()
            if number == signal.SIGKILL:
                assert lines == []
            else:
                assert search.wait(GONE_S) == Exit.INTERRUPTED
                assert lines[0].endswith(b"; interrupted")
                assert Path(lines[-1].split()[-1].decode()).parent.is_relative_to(tmp_path)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(search.pid, signal.SIGKILL)


def test_a_signal_that_also_ends_the_workers_gives_no_traceback(tmp_path: Path) -> None:
    """The command `timeout` sends one to the whole group."""
    with searching(tmp_path / "store") as search:
        os.killpg(search.pid, signal.SIGTERM)
        _, errors = search.communicate(timeout=GONE_S)

    assert search.returncode == Exit.INTERRUPTED
    assert b"Traceback" not in errors
