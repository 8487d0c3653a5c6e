"""What runs record for their pages: the times of logs, and in simulation messages and disk
calls.
"""

from __future__ import annotations

import asyncio
from pathlib import Path

import msgspec
import pytest
from simulator_lab import ending_of, python, start

import reprise
from reprise.cluster.worlds.activity import ACTIVITY, Activity, DiskCall, MessageRecord
from reprise.cluster.worlds.hosts.simulator.hosts import SUPERVISOR
from reprise.harness.store import open_run
from reprise.reports.loading import read_run
from reprise.reports.merged_logs import merged_logs
from reprise.reports.node_log import NodeLog

pytestmark = [pytest.mark.slow, pytest.mark.real]

RECEIVER = """
    import socket
    connection = socket.create_server(("0.0.0.0", 7000)).accept()[0]
    while connection.recv(100):
        pass
"""
SENDER = """
    import os, socket, sys, time
    time.sleep(0.5)
    connection = socket.create_connection((sys.argv[1], 7000))
    datagrams = socket.socket(type=socket.SOCK_DGRAM)
    file = os.open("log", os.O_WRONLY | os.O_CREAT)
    for word in (b"one", b"two"):
        os.write(file, word)
        os.fsync(file)
        connection.send(b"tcp " + word)
        datagrams.sendto(b"udp " + word, (sys.argv[1], 7001))
        os.write(1, b"%d\\n" % time.monotonic_ns())
        time.sleep(2)
"""


async def _talk(hosts) -> None:
    """The link is cut between the two words."""
    n1, n2 = hosts.hosts.values()
    SUPERVISOR.begin(1)
    await start(n2, python(RECEIVER))
    await start(n1, python(SENDER, n2.address))
    await asyncio.sleep(2)
    hosts.network.cut([("n1", "n2")])
    await asyncio.sleep(2)


@pytest.fixture(scope="module")
def talked(require, tmp_path_factory) -> tuple[Path, str]:
    require("redis", "shows that this machine can simulate")
    folder = tmp_path_factory.mktemp("talked")
    return folder, ending_of(_talk, folder=str(folder)).fingerprint


def test_recording_does_not_change_a_simulation(talked) -> None:
    """The same seed without a folder records nothing, and has the same fingerprint."""
    assert ending_of(_talk).fingerprint == talked[1]


def test_a_simulation_records_messages_with_their_fate_and_disk_calls(talked) -> None:
    """What is sent into a partition never arrives, by TCP or by UDP."""
    activity = msgspec.msgpack.decode((talked[0] / ACTIVITY).read_bytes(), type=Activity)
    records = sorted(activity.between(0, 1 << 62), key=lambda record: record.at_ns)

    messages = {record.data: record for record in records if isinstance(record, MessageRecord)}
    calls = [(record.operation, record.data) for record in records if isinstance(record, DiskCall)]
    assert {
        data: (message.receiver, message.port, message.delay_ns > 0)
        for data, message in messages.items()
    } == {
        b"tcp one": ("n2", 7000, True),
        b"udp one": ("n2", 7001, True),
        b"tcp two": ("n2", 7000, False),
        b"udp two": ("n2", 7001, False),
    }
    assert calls[:4] == [("create", b""), ("write", b"one"), ("sync_begins", b""), ("fsync", b"")]


def test_a_simulated_log_has_exact_times(talked) -> None:
    """Each line is the time that the program has read just before."""
    log = NodeLog.read(talked[0] / "nodes" / "n1")
    printed = [*map(int, (talked[0] / "nodes" / "n1" / "node.log").read_text().split())]

    assert log.times.times_ns == pytest.approx(printed, abs=2_000)


@pytest.mark.long("runs")
@pytest.mark.parametrize("world", ["local", "sim"])
def test_the_log_of_a_restart_stands_after_the_kill(require, tmp_path: Path, world: str) -> None:
    """Redis logs that it is ready before the run begins, and again after its second start."""
    require("redis", "is killed")
    kill = {"f": "kill", "when": {"kind": "at", "time_s": 0.3}, "targets": ["n1"]}

    result = reprise.run(
        "set", system="redis", world=world, store=tmp_path, time_limit_s=0.5, faults=[kill]
    )

    data = read_run(open_run(result.folder))
    wanted = ("Ready to accept", "the run begins", "process killed")
    rows = merged_logs(data.logs, [], data.trace, {}).merged
    order = [word for row in rows for word in wanted if word in row.text]
    assert order == [*wanted, "Ready to accept"]
    assert (result.valid, data.activity) == (True, None)
