"""The commands that a system in TOML names run against real servers."""

import json

import pytest

from reprise.commands.cli import main

pytestmark = [pytest.mark.real, pytest.mark.slow]

# Behind a script, Reprise does not recognise the program.
START = """#!/bin/sh
cd "$2" && eval "$4"
exec redis-server --bind "$1" --protected-mode no --appendonly yes --appendfsync always $3
"""
REPLAY_TWICE = "for log in appendonlydir/*.incr.aof; do cat $log $log >new && mv new $log; done"
SCENARIO = """
workload = "set"
world = "local"
seed = 1
time_limit_s = 1.0
[[faults]]
f = "kill"
targets = ["n1"]
value = { duration_ns = 1_000_000 }
when = { kind = "after", f = "add", nth = 10 }
"""


@pytest.fixture
def run(tmp_path, monkeypatch, require):
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    require("redis", "is the server")
    monkeypatch.chdir(tmp_path)

    def run(commands, flags="", bug=""):
        command = ["sh", "{here}/start.sh", "{address}", "{data}", flags, bug]
        keys = f"command = {json.dumps(command)}\nredis_commands = {json.dumps(commands.split())}"
        (tmp_path / "start.sh").write_text(START)
        (tmp_path / "db.toml").write_text(f'[system]\nprotocol = "redis"\n{keys}\n')
        (tmp_path / "kill.toml").write_text(SCENARIO)
        return main(["run", "--scenario", "kill.toml", "--system", "./db.toml"])

    return run


@pytest.mark.long("systems")
@pytest.mark.parametrize(("bug", "code"), [("", 0), (REPLAY_TWICE, 1)], ids=["sound", "planted"])
def test_a_list_shows_a_log_that_is_replayed_twice(run, capsys, bug, code):
    """``GET`` and ``SET`` cannot show it, since a second ``SET`` changes nothing."""
    assert run("RPUSH LRANGE", bug=bug) == code
    assert ("twice" in capsys.readouterr().out) == bool(bug)


def test_a_named_command_that_the_server_lacks_ends_the_run(run, capsys):
    """All commands that are tried before it pass."""
    commands = "SADD SMEMBERS RPUSH LRANGE LPOP INCRBY DEL EVAL WATCH MULTI EXEC"
    assert run(commands, flags="--rename-command WATCH other") == 254
    assert "redis_commands: the server refuses 'WATCH' (ERR unknown" in capsys.readouterr().err
