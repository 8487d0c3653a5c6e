"""Names, arguments and output that are not UTF-8, or that a terminal would obey, are escaped."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from reprise.cluster.ledger import legible
from reprise.cluster.worlds.damage import Damager
from reprise.cluster.worlds.disks.directory_tree import DirectoryTree
from reprise.cluster.worlds.linux.cleanup import start_ticks
from reprise.cluster.worlds.system.programs import version_of
from reprise.cluster.worlds.world import FileDamage
from reprise.commands.cli import main

pytestmark = [pytest.mark.slow, pytest.mark.real]

CONTROL = re.compile("[\0-\x08\x0b-\x1f]")
NAME, SHOWN = os.fsdecode(b"caf\xe9\x1b[1m\n"), r"caf\xe9\x1b[1m\x0a"
SERVER = r"""
import os, socket, sys, threading

def serve(connection):
    lines = connection.makefile("rb")
    while header := lines.readline():
        words = [lines.readline() and lines.readline() for _ in range(int(header[1:]))]
        if words[0].startswith(b"SET"):
            os.write(log, words[2])
        connection.sendall(b"$-1\r\n" if words[0].startswith(b"GET") else b"+\xe9\r\n")

log = os.open(b"caf\xe9\x1b[1m\n", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
os.write(2, b"panic: \xe9\x1b]0;title\x07\n")
listener = socket.create_server((sys.argv[1], int(sys.argv[2])))
while True:
    threading.Thread(target=serve, args=[listener.accept()[0]]).start()
"""
SYSTEM = f"""
[system]
command = ["{sys.executable}", "-IS", "{{here}}/server.py", "{{address}}", "{{port}}"]
protocol = "redis"
"""
SCENARIO = r"""
workload = "register"
nodes = 1
rate = 20.0
time_limit_s = 1.0

[[faults]]
f = "episode"
when = { kind = "at", time_s = 0.1 }
value = { steps = ['arm-disk all power after write "caf\xe9*" 1', "await-crash", "restore all"] }
"""


@pytest.fixture
def words(tmp_path: Path) -> list[str]:
    for name, text in {"server.py": SERVER, "odd.toml": SYSTEM, "crash.toml": SCENARIO}.items():
        (tmp_path / name).write_text(text)
    files = ["--system", tmp_path / "odd.toml", "--scenario", tmp_path / "crash.toml"]
    return [*map(str, ["run", *files, "--seed", 0, "--json", "--store", tmp_path / "store"])]


@pytest.mark.long("explore")
@pytest.mark.parametrize("world", ["sim", "local"])
def test_a_crash_at_such_a_file_is_hit_and_shown(require, words, capsys, world: str) -> None:
    """The pattern has the name as it is shown; console, history and page are plain text."""
    require("fuse", "is the disk of a real node")

    code = main([*words, "--world", world])

    console = capsys.readouterr().out
    run = Path(json.loads(console.splitlines()[-1])["run"])
    history, page = ((run / name).read_text() for name in ("history.jsonl", "report.html"))
    assert code == 1
    assert json.dumps(f"write of {SHOWN}")[1:-1] in history
    assert not CONTROL.search(console + history + page)


@pytest.mark.long("explore")
def test_the_trace_of_calls_has_one_line_for_each(words, capsys) -> None:
    """It shows the name in paths and beside descriptors."""
    main([*words, "--world", "sim"])
    run = json.loads(capsys.readouterr().out.splitlines()[-1])["run"]

    assert main(["replay", run, "--calls", "n1"]) == 0

    calls = Path(run, "replayed/calls-n1.txt").read_text()
    assert f"openat('{SHOWN}')" in calls
    assert f"<./{SHOWN}>, " in calls
    assert all(re.match(r"(start\+)?[\d.]+ n1 ", line) for line in calls.splitlines())


@pytest.mark.long("explore")
def test_a_store_whose_name_is_not_utf8_is_the_mistake_of_the_user(words, tmp_path) -> None:
    """One line names it."""
    reprise = [sys.executable, "-P", Path(__file__).parents[2] / "commands/cli/__main__.py"]
    command = [*reprise, *words, "--world", "sim", "--store", tmp_path / NAME]

    done = subprocess.run(command, capture_output=True, text=True, check=False)

    assert done.returncode == 254
    assert f"{SHOWN} is not UTF-8" in done.stderr


def test_such_a_file_can_be_damaged(tmp_path: Path) -> None:
    """What was done has the name as it is shown."""
    (tmp_path / "data").mkdir()
    (tmp_path / "data" / NAME).write_bytes(b"12")
    damager = Damager(DirectoryTree(tmp_path / "data", tmp_path / "kept"))

    done = [
        damager.damage(FileDamage(kind=kind, path="caf*")) for kind in ("keep", "truncate", "stale")
    ]

    assert [operation["path"] for operation in done] == 3 * [SHOWN]


def test_the_name_and_the_version_of_a_program_need_not_be_utf8(tmp_path: Path) -> None:
    """Text that is UTF-8 stays as it is."""
    (tmp_path / NAME).symlink_to("/bin/cat")

    with subprocess.Popen([tmp_path / NAME], stdin=subprocess.PIPE) as program:
        assert start_ticks(program.pid)
    assert version_of(["printf", r"caf\351"]) == r"caf\xe9"
    assert legible("café 日本") == "café 日本"
