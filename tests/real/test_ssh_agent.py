"""The agent as a process: its commands for one node, and its end when the harness is gone.

The tests start it over pipes instead of SSH, with a home folder of its own.
"""

from __future__ import annotations

import itertools
import os
import subprocess
import sys
import time
from pathlib import Path

import msgspec
import pytest

from reprise import cluster
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.process_config import ProcessConfig
from reprise.cluster.worlds.hosts.ssh.agent_messages import (
    AgentAnswer,
    AgentCall,
    FileChunk,
    FrameDecoder,
    NodeExit,
    ToHarness,
    message_frame,
)

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(cluster.__file__).parent.parent
SHORT_LEASE = "import reprise.cluster.worlds.ssh_agent as a; a.LEASE_S = 2; a.main()"
NODE = NodeConfig(name="n1", peers=("n1",), election_timeout_ns=50_000_000, inspection=True)


class Agent:
    """An agent, and the messages it has sent."""

    def __init__(self, home: Path, program: str = "-mreprise.cluster.worlds.ssh_agent") -> None:
        words = ["-c", program] if " " in program else [program]
        self.process = subprocess.Popen(
            [sys.executable, *words],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env={
                **os.environ,
                "PYTHONPATH": f"{ROOT}/src",
                "HOME": str(home),
                "TMPDIR": str(home),
                "REPRISE_RUNTIME_DIR": str(home),
            },
        )
        self.received: list[FileChunk | NodeExit] = []
        self._frames = FrameDecoder(ToHarness)
        self._numbers = itertools.count()

    def ask(self, act: str, **arguments: object) -> AgentAnswer:
        """Return the agent's answer; other messages are collected."""
        number = next(self._numbers)
        self.process.stdin.write(message_frame(AgentCall(number, act, arguments)))
        self.process.stdin.flush()
        while True:
            for message in list(self._messages()):  # what came with the answer counts too
                if isinstance(message, AgentAnswer) and message.number == number:
                    return message

    def open(self, **changes: object) -> dict:
        order = {
            "cluster": "lab",
            "node": "n1",
            "address": "127.0.0.1",
            "port": 0,
            "power_disk": False,
            "wall_clocks": False,
            **changes,
        }
        answer = self.ask("open", **order)
        assert not answer.failed
        assert not self.ask("stop_listening").failed
        return answer.value

    def start(self, opened: dict) -> int:
        listen = tuple(opened["listen"])
        config = ProcessConfig(
            node=NODE,
            cluster="lab",
            listen=listen,
            peers={"n1": listen},
            undo_log=True,
            data=f"{opened['home']}/data",
            trace=f"{opened['home']}/trace.jsonl",
            parent=opened["pid"],
        )
        answer = self.ask("start", config=msgspec.to_builtins(config))
        assert not answer.failed
        return answer.value

    def until(self, kind: type, name: str = "") -> None:
        """Wait for a message of this kind."""
        while not any(
            isinstance(message, kind) and name in ("", getattr(message, "name", ""))
            for message in self.received
        ):
            list(self._messages())

    def _messages(self):
        data = os.read(self.process.stdout.fileno(), 1 << 16)
        assert data, "the agent is gone"
        for message in self._frames.feed(data):
            if not isinstance(message, AgentAnswer):
                self.received.append(message)
            yield message

    def end(self) -> int:
        """Wait for the exit; return the exit code."""
        code = self.process.wait(60)
        self.process.stdin.close()
        self.process.stdout.close()
        return code


def is_gone(pid: int) -> bool:
    deadline = time.monotonic() + 30
    while Path(f"/proc/{pid}").exists() and time.monotonic() < deadline:
        time.sleep(0.01)
    return not Path(f"/proc/{pid}").exists()


@pytest.mark.long("containers")
def test_the_files_of_a_node_are_sent_before_its_exit_code(tmp_path):
    """Log and trace come while the node lives; the exit code of a killed one comes last."""
    agent = Agent(tmp_path)
    pid = agent.start(agent.open())
    agent.until(FileChunk, "trace.jsonl")
    assert not agent.ask("signal", number=9).failed
    agent.until(NodeExit)

    assert agent.received[-1].exit_code == -9
    assert {message.name for message in agent.received[:-1]} <= {"node.log", "trace.jsonl"}
    assert is_gone(pid)
    assert not agent.ask("close").failed
    assert not agent.ask("forget").failed
    agent.process.stdin.close()
    assert agent.end() == 0
    assert list((tmp_path / ".reprise/runs").iterdir()) == []


@pytest.mark.long("containers", gate=["-mreprise.cluster.worlds.ssh_agent"])
@pytest.mark.parametrize("program", ["-mreprise.cluster.worlds.ssh_agent", SHORT_LEASE])
def test_an_agent_ends_its_node_when_its_harness_is_gone_or_silent(tmp_path, program):
    """An agent exits at the end of its input, and without messages when its lease is over."""
    agent = Agent(tmp_path, program)
    pid = agent.start(agent.open())
    if program != SHORT_LEASE:
        agent.process.stdin.close()

    assert agent.end() == 0
    assert is_gone(pid)


def test_what_fails_is_answered_in_one_line(tmp_path):
    """An agent goes on after a failed command, and reports what went wrong."""
    agent = Agent(tmp_path)

    assert "not opened" in agent.ask("start", config={}).failed
    assert agent.ask("no such act").failed.startswith("no such act: KeyError")
    assert agent.ask("read_clock").value > 0
    agent.process.stdin.close()
    assert agent.end() == 0


def test_a_mounted_disk_and_a_wrong_clock_work_through_an_agent(tmp_path, require):
    """A disk that loses power is mounted for the node; it is damaged, packed and unpacked where it
    lies.
    """
    require("fuse", "mounts disks that lose power")
    agent = Agent(tmp_path)
    opened = agent.open(power_disk=True, wall_clocks=True)
    assert os.path.ismount(f"{opened['home']}/data")
    agent.start(opened)
    agent.until(FileChunk, "trace.jsonl")
    assert not agent.ask("clock", offset_ns=10**9, drift_ppm=0).failed
    assert not agent.ask("disk_fault", kind="slow", extra_ns=1000).failed
    assert not agent.ask("disk_heal").failed
    assert not agent.ask("limit", open_files=100).failed
    agent.ask("signal", number=9)
    agent.until(NodeExit)
    for act, arguments in (
        ("lose_power", {}),
        ("dump", {}),
        ("damage", {"kind": "keep"}),
        ("pack", {}),
    ):
        assert not agent.ask(act, **arguments).failed
    packed = b"".join(
        message.data for message in agent.received if getattr(message, "name", "") == "disk.tar.gz"
    )
    agent.process.stdin.write(message_frame(FileChunk("disk.tar.gz", packed)))
    assert not agent.ask("unpack").failed
    assert agent.ask("dump").value["groups"]
    assert not agent.ask("close").failed
    assert not os.path.ismount(f"{opened['home']}/data")
    agent.process.stdin.close()
    assert agent.end() == 0
