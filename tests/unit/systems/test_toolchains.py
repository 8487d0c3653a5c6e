"""Errors and stacks as current versions of Node, Go and Python give them."""

from __future__ import annotations

import struct
from pathlib import Path
from types import SimpleNamespace

import pytest

from reprise.cluster.backtraces import crash_behind
from reprise.cluster.error_line import error_line_of
from reprise.cluster.systems.exit_errors import is_about_outage, uncaught_in
from reprise.cluster.worlds.disks.recording import source_lines
from reprise.cluster.worlds.disks.recording.source_lines import SourceLine, is_runtime, is_standard
from reprise.commands.campaign.systems.python_stacks import runs_python

EVENT = """node:events:505
    throw er; // Unhandled 'error' event
    ^

ERROR
    at TCPConnectWrap.afterConnect [as oncomplete] (node:net:2083:16)
Emitted 'error' event on Socket instance at:
    at emitErrorNT (node:internal/streams/destroy:170:8) {
  errno: -104
}

Node.js v26.10.0
"""
FETCH = """TypeError: fetch failed
    at node:internal/deps/undici/undici:14976:13
    at async Server.poll (/app/worker.js:1:115) {
  [cause]: ERROR
      at Socket.emit (node:events:536:35) {
    timeout: undefined
  }
}

Node.js v20.20.2
"""
OF_GO = """0x10
net.(*conn).Write
/usr/local/go/src/net/net.go:208
net/http.(*conn).serve
net/http/server.go:2102
main.acknowledge
/app/server.go:15
network/store.Put
/app/store/put.go:7
"""


def are_about_outage(output):
    return [is_about_outage(uncaught.errors) for uncaught in uncaught_in(output)]


@pytest.mark.parametrize("form", [EVENT, FETCH], ids=["event", "fetch"])
@pytest.mark.parametrize(
    ("error", "is_of_connection"),
    [
        ("Error: read ECONNRESET", True),
        ("SocketError: other side closed", True),
        ("AggregateError [ECONNREFUSED]:", True),
        ("Error: unknown scheme", False),
        ("TypeError: connection.close is not a function", False),
    ],
)
def test_the_root_of_an_error_of_node_decides(form, error, is_of_connection):
    """Neither the heading of an event nor the error around it."""
    output = form.replace("ERROR", error)

    assert crash_behind(error_line_of(output), output).error == error
    assert are_about_outage(output) == [is_of_connection]


def test_the_cause_of_an_error_that_node_has_survived_excuses_nothing():
    """The program has ended for another reason."""
    survived = FETCH.replace("ERROR", "Error: read ECONNRESET")

    assert are_about_outage(survived + EVENT.replace("ERROR", "Error: no price")) == [False]


@pytest.mark.parametrize(
    ("note", "installed", "reader"),
    [
        (b"\4\0\0\0Go\0\0", "/bin/llvm-addr2line", "/bin/llvm-addr2line"),
        (b"\4\0\0\0Go\0\0", None, "addr2line"),
        (b"\3\0\0\0GNU\0", "/bin/llvm-addr2line", "addr2line"),
    ],
)
def test_llvm_reads_the_lines_of_go(tmp_path, monkeypatch, note, installed, reader):
    """The standard library is left out, but no package whose name only begins like one."""
    header, segment = struct.pack("32xQ14xHH6x", 64, 56, 1), struct.pack("I4xQQ8xQ16x", 1, 0, 0, 99)
    (tmp_path / "server").write_bytes(header + segment + note)
    outputs = {reader: SimpleNamespace(stdout=OF_GO.encode())}
    monkeypatch.setattr(source_lines.shutil, "which", lambda _: installed)
    monkeypatch.setattr(source_lines.subprocess, "run", lambda words, **_: outputs[words[0]])

    lines = source_lines.lines_at(str(tmp_path / "server"), [16])[16]

    assert [line.function for line in lines] == ["main.acknowledge", "store.Put"]


@pytest.mark.parametrize(
    ("program", "is_python"),
    [("/app/env/bin/python", True), ("/bin/python3.13t", True), ("/app/python-like", False)],
)
def test_a_copy_of_python_is_python(monkeypatch, program, is_python):
    """``venv --copies`` makes one."""
    monkeypatch.setattr(Path, "read_bytes", lambda _: f"400000-41f000 r--p {program}\n".encode())

    assert runs_python(1) is is_runtime(program) is is_python


@pytest.mark.parametrize("folder", ["lib/python3.11", "lib64/python3.12", "lib/python3.14t"])
def test_the_standard_library_of_python_is_known_in_each_layout(folder):
    """Installed packages are not part of it."""
    assert is_standard(SourceLine(f"/usr/{folder}/threading.py", 1, "run"))
    assert not is_standard(SourceLine(f"/usr/{folder}/site-packages/shop.py", 1, "run"))
