"""Long waits are named, and those for Docker end."""

from __future__ import annotations

import queue
import sys
import threading
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from reprise.cluster import long_waits
from reprise.cluster.systems.compose.engine import output_of
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.docker import waits


def test_only_a_long_wait_is_named(monkeypatch):
    """The line comes while the wait goes on."""
    lines = queue.Queue()
    monkeypatch.setattr(sys, "stderr", SimpleNamespace(write=lines.put))
    with long_waits.named_wait("cache"):
        pass
    monkeypatch.setattr(long_waits, "LONG_S", 0)

    with long_waits.named_wait("db"):
        assert lines.get(timeout=10).endswith("still waiting for db\n")


def test_the_waits_of_a_quiet_block_are_not_named(monkeypatch):
    """A search of NATS printed one line for each of its crash states."""
    lines = queue.Queue()
    monkeypatch.setattr(sys, "stderr", SimpleNamespace(write=lines.put))
    monkeypatch.setattr(long_waits, "LONG_S", 0)

    with ExitStack() as waiting:
        with long_waits.quiet_waits():
            waiting.enter_context(long_waits.named_wait("a crash state"))
        waiting.enter_context(long_waits.named_wait("db"))
        assert lines.get(timeout=10).endswith("still waiting for db\n")
    assert lines.empty()


def test_a_daemon_that_never_answers_ends_the_run(monkeypatch):
    """That holds for the library and for Docker's commands."""
    answer = threading.Event()
    monkeypatch.setattr(waits, "IMAGE_S", 0.01)

    with pytest.raises(WorldFailed, match="did not build db in time"):
        waits.await_image("build db", answer.wait)
    answer.set()
    with pytest.raises(ValueError, match="has not answered within"):
        output_of(["sleep", "60"], 0.01)
