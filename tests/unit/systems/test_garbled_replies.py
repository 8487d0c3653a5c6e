"""A reply that a plain client cannot decode is no pass, unless a fault explains the error."""

import asyncio
import json
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace
from store_runs import SECOND, call, fault, run_of, start, stop

from reprise.cluster.requests import UNCAUGHT
from reprise.cluster.systems.system import Node, System
from reprise.cluster.worlds.system.client_programs import end_clients
from reprise.cluster.worlds.system.connection import SystemConnection
from reprise.cluster.worlds.system.node import role_of
from reprise.harness.checkers.run.client_doubts import ClientDoubts

GARBLED = "uncaught JSONDecodeError: Extra data"


class LibraryError(Exception):
    """The base of a library's errors."""


class ConnectionLost(LibraryError):
    """Only its name tells what has happened."""


def throw(error, cause=None):
    raise error from cause


def code_of(client):
    """The code with which the client's `read` ends."""

    class Db(System):
        def command(self, node):
            return ["db"]

        def client(self, node):
            return client

    async def read():
        node = Node("n1", number=1, address="", port=0, data=Path(), folder=Path(), runs=print)
        system = Db()
        try:
            return await SystemConnection(system, node, print).invoke("read", (), 60 * SECOND)
        finally:
            end_clients(system)

    return asyncio.run(read()).code


@pytest.mark.parametrize(
    ("read", "is_uncaught"),
    [
        (lambda: json.loads("4000#1"), True),
        (lambda: int(b"connection closed"), True),
        (lambda: {}["value"], True),
        (lambda: throw(LibraryError("bad checksum in frame 7")), True),
        (lambda: throw(ConnectionResetError()), False),
        (lambda: throw(EOFError()), False),
        (lambda: throw(ConnectionLost()), False),
        (lambda: throw(LibraryError("server closed the connection unexpectedly")), False),
        (lambda: throw(LibraryError("failed"), BrokenPipeError()), False),
    ],
)
def test_an_error_is_uncaught_unless_it_tells_of_an_outage(read, is_uncaught):
    """Its class, its words or its cause may do that."""
    client = type("Client", (), {"read": staticmethod(read)})()

    assert code_of(client).startswith(UNCAUGHT) is is_uncaught


@pytest.mark.slow
@pytest.mark.parametrize(
    ("answer", "is_uncaught"),
    [
        ("int('x7#')", True),
        ("raise ConnectionResetError", False),
        ('print(\'{"unknown": "busy"}\')', False),
    ],
)
def test_the_same_holds_for_a_client_program_that_ends(answer, is_uncaught):
    """One that says that the outcome is unknown has caught its error."""
    program = f'print(\'{{"methods": ["read"]}}\', flush=True); input(); {answer}'

    assert code_of([sys.executable, "-c", program]).startswith(UNCAUGHT) is is_uncaught


def read(at_s, error=""):
    invoked, ended = call(at_s, "read", None, "fail" if error else "ok")
    return [invoked, replace(ended, error=error)]


RESTART = [stop(3, "n1"), start(4, "n1")]
ELECTION = [replace(role_of("n2", 1, "leader"), at_ns=7 * SECOND)]
RUNS = {
    "no fault": ([*read(1), *read(6, GARBLED), *read(7)], [], "unknown"),
    "among many reads": ([*read(1), *read(6, f"reads worked: {GARBLED}")], [], "unknown"),
    "it has worked since a restart": ([*read(5), *read(6, GARBLED)], RESTART, "unknown"),
    "a write has worked since": (
        [*read(1), *call(5, "write", ["a", 1]), *read(6, GARBLED)],
        RESTART,
        "unknown",
    ),
    "the connection is older than a restart": ([*read(1), *read(6, GARBLED)], RESTART, True),
    "the node is killed": ([*read(1), *read(3, GARBLED)], RESTART, True),
    "a peer is paused": ([*read(5), *read(6, GARBLED)], [fault(2, "pause")], True),
    "files are limited": ([*read(5), *read(6, GARBLED)], [fault(2, "limit", "n1")], True),
    "it is being removed": ([*read(5), *read(6, GARBLED)], [fault(9, "remove", "n1")], True),
    "the leader changes": ([*read(5), *read(6, GARBLED)], ELECTION, True),
    "a timeout": ([*read(5), *read(6, "TimeoutError: timed out")], [], True),
}


@pytest.mark.parametrize("case", RUNS)
def test_an_uncaught_error_at_a_healthy_node_is_no_pass(case):
    """The reason quotes the error, and keeps a search from passing."""
    history, trace, valid = RUNS[case]

    verdict = ClientDoubts(()).check(run_of(history, trace))

    assert verdict.valid == valid
    assert all(GARBLED in found["what"] and found["blocks_pass"] for found in verdict.evidence)
