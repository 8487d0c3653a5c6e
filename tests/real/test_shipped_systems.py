"""The systems that ship, for real: a setting that loses data makes a run invalid, and the safe one
passes.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from frame_rows import assert_operations

import reprise
from reprise.commands.cli import main

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("systems")]


@pytest.fixture(autouse=True)
def _needs(require: Callable[[str, str], str]) -> None:
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    for system in ("etcd", "postgresql", "redis"):
        require(system, "is tested")


def at(time_s: float, f: str, **value: Any) -> dict[str, Any]:
    """One fault of all nodes at a time."""
    return {"f": f, "when": {"kind": "at", "time_s": time_s}, "targets": ["all"], "value": value}


def run(
    tmp_path: Path,
    workload: str,
    system: str,
    *faults: Any,
    time_limit_s: float = 2.0,
    **options: Any,
) -> Any:
    """The result of some seconds of load with exact faults."""
    settings = {"time_limit_s": time_limit_s, "faults": list(faults), "options": options}
    return reprise.run(workload, system=system, store=tmp_path, **settings)


def test_a_failure_is_reproduced_from_its_folder(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """The random faults of the run become exact ones; the repeat that is kept is a run of
    its own.
    """
    settings = {"nemesis": ["power"], "time_limit_s": 3.0, "options": {"appendfsync": "no"}}
    # After zeros in its log Redis does not start, and no last read would show the loss.
    found = reprise.run("set", system="redis", store=tmp_path, zeros=False, **settings)
    assert found.valid is False
    assert found.data["facts"]["elements_lost"] > 0

    assert main(["replay", str(found.folder), "--times", "2", "--quiet"]) == 0

    output = capsys.readouterr().out
    assert output.startswith("INVALID  set on ")
    assert re.search(
        r"^[12] of 2 repeats failed again: set: (the add of )?element", output, re.MULTILINE
    )
    scenario = (found.folder / "replayed" / "scenario.toml").read_text()
    assert 'f = "power-loss"\ntargets = ["n1"]' in scenario


def test_a_run_keeps_what_explains_it(tmp_path: Path) -> None:
    """The folder of each node has its log, command and version; its disk is gone, because the run
    passed.
    """
    result = run(tmp_path, "register", "redis", at(1.0, "kill", duration_ns=50_000_000))
    assert_operations(result.folder)
    node = result.folder / "nodes" / "n1"

    assert result.valid is True, result.findings
    assert "Ready to accept connections" in (node / "node.log").read_text()
    assert (node / "command.txt").read_text().startswith("redis-server --bind 10.")
    assert "v=7" in (node / "version.txt").read_text()
    assert not (node / "data").exists()
    assert result.data["stepped_aside"]


def test_postgresql_is_serializable_after_a_power_loss(tmp_path: Path) -> None:
    """The server runs as a user of its own and recovers by itself."""
    result = run(tmp_path, "append", "postgresql", at(1.5, "power-loss"), time_limit_s=2.5)

    assert result.valid is True, result.findings
    assert result.data["promise"] == "serializable"


def test_etcd_survives_the_power_loss_of_all_nodes(tmp_path: Path) -> None:
    """Three nodes find each other again."""
    result = run(tmp_path, "register", "etcd", at(1.0, "power-loss", duration_ns=50_000_000))

    assert result.valid is True, result.findings
    assert result.data["facts"]["power_losses"] == 3


def test_pysyncobj_loses_elements_at_a_power_loss(tmp_path: Path) -> None:
    """Its log is mapped into memory and never fsynced."""
    result = run(tmp_path, "set", "pysyncobj", at(1.5, "power-loss", duration_ns=50_000_000))

    assert result.valid is False
    assert result.data["facts"]["elements_lost"] > 0


PANICS = """
import os, socketserver, sys
served = 0
class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        global served
        while header := self.rfile.readline():
            count = int(header[1:])
            words = [self.rfile.readline() and self.rfile.readline() for _ in range(count)]
            served += words[0] == b"SET\\r\\n"
            if served == 20:
                print("panic: enough", flush=True)
                os._exit(3)
            self.wfile.write(b"$-1\\r\\n" if words[0] == b"GET\\r\\n" else b"+OK\\r\\n")
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
Server((sys.argv[1], 6379), Connection).serve_forever()
"""


def test_a_node_that_ends_by_itself_is_reported_and_started_again(tmp_path: Path) -> None:
    """The last line of its log is reported too."""
    (tmp_path / "panics.py").write_text(PANICS)
    command = '["python3", "{here}/panics.py", "{address}"]'
    file = tmp_path / "panics.toml"
    file.write_text(f'[system]\nprotocol = "redis"\ncommand = {command}\n')

    result = reprise.run("set", system=str(file), store=tmp_path, nemesis=["none"], time_limit_s=2)

    found = {finding["checker"]: finding["what"] for finding in reversed(result.findings)}
    assert found["errors"].startswith("n1 ended with exit code 3")
    assert found["log"] == "n1 logged: panic: enough"
    assert result.data["facts"]["restarts"] >= 1
    assert result.data["facts"]["recovered_after_ns"] >= 0


SLOW = """
import socketserver, sys, time
class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        while header := self.rfile.readline():
            count = int(header[1:])
            words = [self.rfile.readline() and self.rfile.readline() for _ in range(count)]
            if words[0] != b"PING\\r\\n":
                time.sleep(max(0, began + 1 - time.monotonic()))
            self.wfile.write(b"$-1\\r\\n" if words[0] == b"GET\\r\\n" else b"+OK\\r\\n")
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
began = time.monotonic()
Server((sys.argv[1], 6379), Connection).serve_forever()
"""


def test_a_node_that_was_killed_while_it_started_serves_before_the_next_fault(
    tmp_path: Path,
) -> None:
    """Also one that is ready at once and answers a second later; else only its first start would be
    tested.
    """
    (tmp_path / "slow.py").write_text(SLOW)
    command = '["python3", "{here}/slow.py", "{address}"]'
    file = tmp_path / "slow.toml"
    file.write_text(f'[system]\nprotocol = "redis"\ncommand = {command}\n')
    kills = [at(time_s, "kill", duration_ns=10_000_000) for time_s in (0.5, 0.6, 0.7)]

    result = run(tmp_path, "set", str(file), *kills, time_limit_s=6.0)

    killed = [operation.time_ns for operation in result.history if operation.f == "kill"]
    added = [
        operation.time_ns
        for operation in result.history
        if (operation.f, operation.type) == ("add", "ok")
    ]
    assert len(killed) == 6
    assert any(killed[0] < time_ns < killed[4] for time_ns in added)


def test_the_program_in_the_reference_runs(tmp_path: Path, monkeypatch: Any) -> None:
    """The example of docs/python.md does what it says."""
    monkeypatch.chdir(tmp_path)
    page = (Path(__file__).parents[2] / "docs" / "python.md").read_text()
    [program] = re.findall(r"```python\n(import reprise.*?)```", page, re.DOTALL)

    exec(program, {})


def test_the_nemesis_in_the_reference_restarts_nodes(tmp_path: Path) -> None:
    """The example of docs/python.md is a file that works."""
    page = (Path(__file__).parents[2] / "docs" / "python.md").read_text()
    [text] = re.findall(r"```python\n(\"\"\"A rolling restart.*?)```", page, re.DOTALL)
    file = tmp_path / "rolling.py"
    file.write_text(text)

    result = reprise.run(
        "set", system="redis", store=tmp_path, nemesis=[str(file)], time_limit_s=2.0
    )

    assert result.valid is True, result.findings
    assert result.data["facts"]["kills"] >= 1
