"""The files that a program opens in the world ``local`` are noted, with root and without."""

import json
import os
import shutil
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
if Path("kill").exists():
    Path("kill").read_text()
    program.kill()
code = program.wait()
opened.close()
print(json.dumps([code, opened.is_complete, opened.has_disturbed, opened.paths]))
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

    code, is_complete, _, paths = json.loads(output)
    own = {path.removeprefix(f"{tmp_path}/") for path in paths if path.startswith(f"{tmp_path}/")}
    assert (code, is_complete, own) == (-9, True, {"a b.conf", "listed"})
    assert os.path.realpath(shutil.which("cat")) in paths
    assert [path for path in paths if "/python" in path] == []


KILLED = """
import os, signal, sys, time
signal.signal(signal.SIGALRM, lambda *_: None)
if sys.argv[1] == "True":
    signal.setitimer(signal.ITIMER_REAL, 0.0001, 0.0001)
try:
    while sys.argv[1] == "True":
        os.scandir("/").close()
except InterruptedError:
    signal.setitimer(signal.ITIMER_REAL, 0)
open("../kill", "w").close()
time.sleep(60)
"""


@pytest.mark.parametrize("has_signals", [True, False])
def test_an_interrupted_call_is_noticed_even_just_before_a_kill(
    tmp_path, require, has_signals
) -> None:
    """The program opens nothing more for reading. The kill alone is no disturbance."""
    require("namespaces", "isolates the program")
    (tmp_path / "data").mkdir()
    (tmp_path / "unrelated").touch()
    (tmp_path / "killed.py").write_text(KILLED)
    os.mkfifo(tmp_path / "kill")
    script = f"{sys.executable} ../killed.py {has_signals}"
    command = ["unshare", "--user", "--map-root-user", sys.executable, "-c", HARNESS, script]

    output = subprocess.check_output(command, cwd=tmp_path)

    assert json.loads(output)[:3] == [-9, True, has_signals]
