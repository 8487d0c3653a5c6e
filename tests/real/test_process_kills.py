"""The kill of one process of several."""

import pytest
from hosts_lab import logged, on_hosts
from simulator_lab import python, start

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
    first = host.kill_process(7)
    await logged(host, "signal 9 seen")
    return first[:6], host.kill_process(7), host.is_running


@pytest.mark.long("variants", gate=["sim"])
@pytest.mark.parametrize("world", ["sim", "local", "docker"])
def test_only_the_child_of_the_program_under_its_wrappers_is_killed(world, tmp_path, require):
    """Its parent sees the signal, and then nothing is left to kill."""
    assert on_hosts(world, tmp_path, require, kill_twice) == ("python", "", True)
