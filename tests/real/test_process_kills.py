"""The kill of one process of several."""

import asyncio
from pathlib import Path
from types import SimpleNamespace

import pytest
from hosts_lab import logged, on_hosts
from simulator_lab import python, simulated, start

import reprise
from reprise.cluster.systems.system import System
from reprise.cluster.trace import ExitExcused, Started
from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN
from reprise.cluster.worlds.hosts.simulator.world import SimulatedWorld
from reprise.harness.checkers.run.paired_faults import faults_in_force

pytestmark = [pytest.mark.slow, pytest.mark.real]

PARENT = """
import os, time
if os.fork():
    print("forked")
    print("signal", os.wait()[1], "seen")
time.sleep(60)
"""


async def kill_twice(hosts):
    host = hosts.hosts["n1"]
    await start(
        host, ["sh", "-c", 'timeout 60 "$@" | cat', "sh", *hosts.command(python(PARENT), "")]
    )
    await logged(host, "forked")
    [child] = host.children()
    assert host.kill_process(child.pid)
    await logged(host, "signal 9 seen")
    return child.name[:6], host.children(), host.is_running


@pytest.mark.long("runs", gate=["sim"])
@pytest.mark.parametrize("world", ["sim", "local", "docker"])
def test_only_the_child_of_the_program_under_its_wrappers_is_killed(world, tmp_path, require):
    """Its parent sees the signal, and then nothing is left to kill."""
    assert on_hosts(world, tmp_path, require, kill_twice) == ("python", [], True)


async def exit_after_kill(hosts, delay_s, may_excuse=lambda *_, lost_a_process: lost_a_process):
    class Follower(System):
        def command(self, node):
            code = f"import os, time; time.sleep(os.wait() and {delay_s} if os.fork() else 60)"
            return python(code)

        def client(self, node):
            return None

        def ready(self, node):
            return True

    world = SimulatedWorld(Follower(), ["n1"], hosts=hosts, folder=Path(RUN), name="sim")
    world._progress.exit_rules = SimpleNamespace(needs={}, may_excuse=may_excuse)

    async def main():
        await world.up()
        await asyncio.sleep(1)
        assert world.kill_child("n1", *world.children("n1"))
        await asyncio.sleep(delay_s + 1)
        await world.down()

    await asyncio.to_thread(world.run, main())
    kinds = [type(event) for event in world.trace()]
    return kinds.count(ExitExcused), kinds.count(Started), faults_in_force(world.trace())


@pytest.mark.parametrize("delay_s", [1, 7])
def test_the_main_process_may_exit_after_the_kill_however_slowly(delay_s):
    """It is started again, and the kill is no fault that lasts."""
    assert simulated(exit_after_kill, delay_s) == (1, 2, [])


async def error_at_an_exit(hosts):
    with pytest.raises(ZeroDivisionError):
        await exit_after_kill(hosts, 1, may_excuse=lambda *_, lost_a_process: lost_a_process / 0)
    return "raised"


def test_an_error_in_the_handling_of_an_exit_ends_the_run():
    """Otherwise the exit would be missing from a run that passes."""
    assert simulated(error_at_an_exit) == "raised"


GIVES_UP = """
import docker_lab
from memory_system import InMemory

class GivesUp(InMemory):
    nodes, may_exit, image = 1, False, docker_lab.image()

    def command(self, node):
        once = 'test -e ran && exec sleep 600; touch ran; sleep 5; echo "no ledger"; exit 3'
        return ["sh", "-c", once]
"""


@pytest.mark.long("runs")
def test_an_exit_of_a_container_just_before_a_kill_is_its_own(tmp_path, require):
    """Docker tells the exit code only after the kill has begun."""
    require("docker", "runs the node")
    (system := tmp_path / "gives_up.py").write_text(GIVES_UP)
    steps = ["await-log n1 'no ledger'", "sleep 30", "kill n1", "await-calm"]
    fault = {"f": "episode", "when": {"kind": "at", "time_s": 0.1}, "value": {"steps": steps}}

    result = reprise.run(
        "register",
        system=str(system),
        world="docker",
        faults=[fault],
        time_limit_s=1.0,
        store=tmp_path,
    )

    assert "ended with exit code 3" in result.findings[0]["what"]
