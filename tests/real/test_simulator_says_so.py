"""The simulator says what it has refused or ignored, and treats each call in one way."""

from __future__ import annotations

import json
import runpy
from collections import Counter
from importlib import import_module
from pathlib import Path

import pytest

from reprise.cluster.worlds.hosts.simulator import system_calls
from reprise.cluster.worlds.hosts.simulator.departures import blame
from reprise.commands.cli import main

TESTS, PACKAGE = Path(__file__).parent, Path(system_calls.__file__).parent
SYSTEM = """
import ctypes, socket, sys

if __name__ == "__main__":
    libc, listener = ctypes.CDLL(None), socket.create_server((sys.argv[1], 7000))
    libc.mlockall(0), listener.setsockopt(6, socket.TCP_CORK, 1), libc.syscall(425, 0, 0)
    {then}
    while True:
        listener.accept()[0].close()

from reprise import System

class Asking(System):
    port = 7000

    def command(self, node):
        return [sys.executable, "-IS", __file__, node.address]

    def client(self, node):
        socket.create_connection((node.address, 7000)).close()
        return Client()

class Client:
    values = {{}}
    read, write = values.get, values.__setitem__
"""
BLAME = (
    "the simulator refused io_uring_setup (n1) and ignored mlockall, TCP_CORK (n1); "
    "compare with --world local"
)


@pytest.mark.long("simulator")
@pytest.mark.slow
@pytest.mark.real
@pytest.mark.parametrize(
    ("then", "code", "text"),
    [
        ("sys.exit(3)", 255, BLAME),
        ("import time; time.sleep(0.5), libc.syscall(999)", 2, BLAME),
        ("pass", 0, "ignored: mlockall, TCP_CORK (n1)"),
    ],
    ids=["no start", "unknown", "valid"],
)
def test_a_message_lists_what_a_node_did_not_get(then, code, text, tmp_path, capsys) -> None:
    """A verdict lists what was ignored; without one, what was refused may be the cause too."""
    (system := tmp_path / "asking.py").write_text(SYSTEM.format(then=then))
    words = ["run", "register", "--world", "sim", "--seed", "1", "--nemesis", "none"]

    ended = main([*words, "--time-limit", "1", "--system", str(system), "--store", str(tmp_path)])

    assert text in " ".join("".join(capsys.readouterr()).split())
    assert ended == code
    if code != 255:
        results = json.loads((tmp_path / "latest" / "results.json").read_text())
        assert results["refused"] == {"n1": ["io_uring_setup"]}


def test_nodes_that_asked_for_the_same_are_named_together() -> None:
    """A long list keeps its end."""
    refused = {"n1": ["bpf"], "n2": [*"abcdefghijklm"], "n3": ["bpf"]}

    assert blame(refused, {}).startswith("the simulator refused bpf (n1, n3); ..., b, c, d,")
    assert blame({}, {}) == "the simulator refused and ignored nothing; compare with --world local"


def modelled() -> list[str]:
    """Return the calls of Linux that have a handler, other than one that only refuses them."""
    names = {
        system_calls.NAMES[number]
        for file in PACKAGE.glob("[a-z]*.py")
        for part in vars(import_module(f"{system_calls.__package__}.{file.stem}")).values()
        if isinstance(part, type)
        for method in vars(part).values()
        for number in getattr(method, "calls", ())
        if number < system_calls.NUMBERS["order"]
    }
    return sorted(names - {*system_calls.ABSENT.split(), *system_calls.IGNORED.split()})


def test_every_modelled_call_is_compared_with_linux() -> None:
    """`check_on_both` fails unless the programs make the calls that are named for them."""
    files = [
        file for file in TESTS.glob("test_simulated_*.py") if "check_on_both" in file.read_text()
    ]
    compared = {
        call
        for file in files
        for name, calls in runpy.run_path(str(file)).items()
        if name.endswith("_CALLS")
        for call in calls.split()
    }

    assert "fsync" in modelled()
    assert not {*modelled()} - compared


def test_no_call_is_treated_in_two_ways() -> None:
    """It is modelled, left to the kernel, refused or ignored."""
    listed = (
        system_calls.HARMLESS,
        system_calls.REPLACED,
        system_calls.ABSENT,
        system_calls.IGNORED,
    )
    calls = [*modelled(), *" ".join(listed).split()]

    assert [call for call, count in Counter(calls).items() if count > 1] == []
