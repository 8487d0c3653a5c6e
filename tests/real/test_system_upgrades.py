"""Upgrades of a small store for real: a version that forgets old records makes the run invalid."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

import reprise
from reprise.harness.store import open_run
from reprise.reports.loading import write_report

pytestmark = [pytest.mark.real, pytest.mark.slow]

STORE = """
import os, socketserver, sys
address, folder, version = sys.argv[1:]
readable = {"1": "1", "careless": "2", "careful": "12"}[version]
log = open(os.path.join(folder, "log"), "a+")
log.seek(0)
records = [line.split() for line in log]
values = {key: value for format, key, value in records if format in readable}
class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        while header := self.rfile.readline():
            words = []
            for _ in range(int(header[1:])):
                self.rfile.readline()
                words.append(self.rfile.readline().decode().strip())
            if words[0] == "SET":
                values[words[1]] = words[2]
                log.write(f"{readable[-1]} {words[1]} {words[2]}\\n")
                log.flush()
                self.wfile.write(b"+OK\\r\\n")
            elif words[0] == "GET" and words[1] in values:
                value = values[words[1]].encode()
                self.wfile.write(b"$%d\\r\\n%s\\r\\n" % (len(value), value))
            else:
                self.wfile.write(b"$-1\\r\\n" if words[0] == "GET" else b"+PONG\\r\\n")
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 100
Server((address, 6379), Connection).serve_forever()
"""

DESCRIPTION = """
[system]
command = ["python3", "{here}/store.py", "{address}", "{data}", "{version}"]
protocol = "redis"
versions = { 1 = "", VERSION = "" }
"""


@pytest.fixture(autouse=True)
def _needs(require: Callable[[str, str], str]) -> None:
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")


@pytest.mark.long("runs")
@pytest.mark.parametrize(("version", "valid"), [("careless", False), ("careful", True)])
def test_an_upgrade_must_read_what_the_old_version_wrote(
    tmp_path: Path, version: str, valid: bool
) -> None:
    """The results say which version ran when, and so does the page."""
    (tmp_path / "store.py").write_text(STORE)
    file = tmp_path / "store.toml"
    file.write_text(DESCRIPTION.replace("VERSION", version))
    upgrade = {"f": "upgrade", "when": {"kind": "at", "time_s": 0.7}, "targets": ["all"]}

    result = reprise.run("set", system=str(file), store=tmp_path, faults=[upgrade], time_limit_s=1)

    assert result.valid is valid, result.findings
    [[first, start_s], [second, upgrade_s]] = result.data["versions"]["n1"]
    assert (first, start_s, second) == ("1", 0, version)
    assert upgrade_s >= 0.7
    folder = open_run(result.folder)
    write_report(folder)
    assert f"n1: 1, from {upgrade_s:.1f} s on {version}" in folder.report.read_text()
