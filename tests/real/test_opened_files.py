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
from reprise.cluster.worlds.hosts.namespaces.opened_files import OpenedFiles
from reprise.cluster.worlds.hosts.namespaces.orders import HostSettings, make_order
from reprise.cluster.worlds.hosts.namespaces.process import IsolatedProgram

opened = OpenedFiles()
around = HostSettings(host="n1", data=Path("data").absolute(), names=Path("/etc/hosts"), groups=[])
order = make_order(around, ["sh", "-c", sys.argv[1]], user="", environment={}, open_files=0)
program = IsolatedProgram({**order, "opened": opened.file}, None, sys.stderr.buffer)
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
    assert os.path.realpath(shutil.which("cat")) in paths
    assert [path for path in paths if "/python" in path] == []
