"""The files that a program opens in the world ``local`` are noted, with root and without."""

import json
import os
import subprocess
import sys

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow]

HARNESS = """
import json, sys
from pathlib import Path
from cluster.worlds.hosts.namespaces.opened_files import OpenedFiles
from cluster.worlds.hosts.namespaces.orders import Surroundings, make_order
from cluster.worlds.hosts.namespaces.process import Program

opened = OpenedFiles()
around = Surroundings(host="n1", data=Path("data").absolute(), names=Path("/etc/hosts"), groups=[])
order = make_order(around, ["sh", "-c", sys.argv[1]], user="", environment={}, open_files=0)
program = Program({**order, "opened": opened.file}, None, sys.stderr.buffer)
program.first_pid()
Path("unrelated").read_text()
code = program.wait()
opened.close()
print(json.dumps([code, opened.is_complete, opened.paths]))
"""


@pytest.mark.parametrize("is_root", [True, False] if os.geteuid() == 0 else [False])
def test_short_opens_of_children_are_noted(tmp_path, require, is_root) -> None:
    """Those on the node's disk are not, nor those of other processes."""
    require("namespaces", "isolates the program")
    for name in ("data/state", "listed/unread", "a b.conf", "unrelated"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    script = "cat state; cd ..; ls listed; cat 'a b.conf'; kill -9 $$"
    user = [] if is_root else ["unshare", "--user", "--map-root-user"]

    output = subprocess.check_output([*user, sys.executable, "-c", HARNESS, script], cwd=tmp_path)

    code, is_complete, paths = json.loads(output)
    own = {path.removeprefix(f"{tmp_path}/") for path in paths if path.startswith(f"{tmp_path}/")}
    assert (code, is_complete, own) == (-9, True, {"a b.conf", "listed"})


SYSTEM = """
import sys
from pathlib import Path
from reprise import HttpClient, System

class Client(HttpClient):
    def submit(self, job):
        self.post(f"/{job}")

    def effects(self):
        return self.get("/")

class Shop(System):
    port, settle_s = 8000, 0.2

    def command(self, node):
        return [sys.executable, Path(__file__).with_name("server.py"), node.address]

    def client(self, node):
        return Client(node)
"""
SERVER = """
import json, os, signal, sys
from wsgiref.simple_server import WSGIServer, make_server

def is_interrupted():
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.0001, 0.0001)
    try:
        for _ in range(20_000):
            os.scandir("/").close()
    except InterruptedError:
        return True
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
    return False

def app(request, start):
    if request["REQUEST_METHOD"] == "POST":
        invoices.extend([int(request["PATH_INFO"][1:])] * copies)
    start("200 OK", [("Content-Type", "application/json")])
    return [json.dumps(invoices).encode()]

invoices, WSGIServer.request_queue_size = [], 100
copies = COPIES
make_server(sys.argv[1], 8000, app).serve_forever()
"""


@pytest.mark.long("variants", gate=["wrong answers"])
@pytest.mark.parametrize(
    ("copies", "code", "is_repeated"),
    [
        pytest.param("2 if is_interrupted() else 1", 0, True, id="wrong answers"),
        pytest.param("os._exit(1) if is_interrupted() else 1", 0, True, id="no start"),
        pytest.param("3 if is_interrupted() else 2", 1, True, id="a bug beside signals"),
        pytest.param("2", 1, False, id="a bug without signals"),
    ],
)
def test_a_program_is_not_blamed_for_a_call_that_the_watch_has_held(
    tmp_path, require, copies, code, is_repeated
) -> None:
    """Without the watch, no signal interrupts the opening of a folder."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    (tmp_path / "system.py").write_text(SYSTEM)
    (tmp_path / "server.py").write_text(SERVER.replace("COPIES", copies))
    user = [] if os.geteuid() else ["unshare", "--user", "--map-user=1000", "--map-group=1000"]
    run = "run jobs --system ./system.py --nemesis none --time-limit 0.5"
    command = [*user, sys.executable, "-P", "-m", "commands.cli", *run.split()]

    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert done.returncode == code, done.stdout + done.stderr
    assert ("runs repeated" in done.stdout) == is_repeated
    assert (tmp_path / "store/latest/disturbed/nodes/n1/node.log").exists() == is_repeated
