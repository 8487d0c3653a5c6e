"""A server that acknowledges what was written while its sync ran is found, in both worlds."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

import reprise

pytestmark = [pytest.mark.slow, pytest.mark.real]

SERVER = r"""
import os, re, socket, sys, threading
address, port, counts = sys.argv[1:]
log = os.open("log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
# A power loss may leave zeros or half a record before the next one.
values = dict(re.findall(rb"<([^<>\0 ]+) ([^<>\0 ]+)>", open("log", "rb").read()))
changed, written, durable = threading.Condition(), 0, 0

def commit():
    global durable
    while True:
        with changed:
            changed.wait_for(lambda: written > durable)
            before = written
        os.fdatasync(log)
        with changed:
            durable = before if counts == "before" else written
            changed.notify_all()

def answer(command, key=b"", value=b""):
    global written
    if command == b"GET":
        return b"$%d\r\n%s\r\n" % (len(values[key]), values[key]) if key in values else b"$-1\r\n"
    with changed:
        if command == b"SET":
            os.write(log, b"<%s %s>" % (key, value))
            mine = written = written + 1
            changed.notify_all()
            changed.wait_for(lambda: durable >= mine)
            values[key] = value
    return b"+OK\r\n"

def serve(connection):
    lines = connection.makefile("rb")
    while header := lines.readline():
        words = [lines.readline() and lines.readline().strip() for _ in range(int(header[1:]))]
        connection.sendall(answer(*words))

threading.Thread(target=commit).start()
listener = socket.create_server((address, int(port)))
while True:
    threading.Thread(target=serve, args=[listener.accept()[0]]).start()
"""
SYSTEM = """
[system]
command = ["{python}", "-IS", "{{here}}/server.py", "{{address}}", "{{port}}", "{counts}"]
protocol = "redis"
"""
STEPS = ["slow-disk all 100", "await-writes 8", "power all", "restore all", "await-writes 3"]


@pytest.mark.long("runs")
@pytest.mark.parametrize("world", ["sim", "local"])
@pytest.mark.parametrize(("counts", "valid"), [("after", False), ("before", True)])
def test_a_group_commit_must_count_its_writes_before_the_sync(
    require, tmp_path: Path, world: str, counts: str, valid: bool
) -> None:
    """The power fails three times on a slow disk."""
    require("fuse", "mounts the disk of a real node")
    (tmp_path / "server.py").write_text(SERVER)
    (tmp_path / "group.toml").write_text(SYSTEM.format(python=sys.executable, counts=counts))
    episode = {"f": "episode", "when": {"kind": "at", "time_s": 0.1}, "value": {"steps": 3 * STEPS}}

    result = reprise.run(
        "set",
        system=str(tmp_path / "group.toml"),
        world=world,
        seed=0,
        store=tmp_path,
        faults=[episode],
        time_limit_s=1,
        rate=60,
        concurrency=10,
    )

    assert result.valid is valid, result.findings
    assert valid or [finding["checker"] for finding in result.findings][:1] == ["set"]
