"""Real nodes of the main job are observed by mounted disks, or the ticks say that they were not."""

import os
import subprocess
import sys

import pytest
from checkout_copy import copy_source

pytestmark = [pytest.mark.real, pytest.mark.slow]

SCENARIO = """
workload = "registry"
world = "local"
nodes = 1
time_limit_s = 10.0

[options]
poison = "none"
durability = "data"
election_timeout_ms = 50
heartbeat_ms = 10
operations = [{ f = "register", value = { dek_id = 1, writer = "n1", epoch = 1 }, delay_s = 1.0 }]

[[faults]]
f = "restart-loop"
targets = ["n1"]
value = { times = 1 }
when = { kind = "after", f = "register", type = "ok" }
"""
REFUSED_MOUNT = """
import sys
if "reprise.cluster.worlds.disks.mounted" in sys.orig_argv:
    from reprise.cluster.worlds.disks.mounted.connection import FuseConnection
    def refuse(*arguments):
        raise OSError(1, "not permitted")
    FuseConnection.__init__ = refuse
"""


def run(folder, **variables):
    """Run `SCENARIO` with the copy of Reprise in `folder`, if it has one."""
    (folder / "replay.toml").write_text(SCENARIO)
    command = [sys.executable, "-m", "reprise.commands.cli", "run", "--scenario", "replay.toml"]
    environment = {**os.environ, **variables, "PYTHONPATH": f"{folder}:{folder}/src"}
    done = subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, check=False
    )
    return done.returncode, " ".join((done.stdout + done.stderr).split())


@pytest.mark.long("reference")
def test_with_mounted_disks_nothing_is_taken_on_trust(tmp_path, require):
    """Nobody has asked for them."""
    require("fuse", "observes the nodes")

    code, output = run(tmp_path)

    assert (code, output.count("✓")) == (0, 3), output
    assert "trust" not in output.partition("report:")[0]


@pytest.mark.long("bugs")
@pytest.mark.parametrize(
    ("module", "right", "wrong", "finding"),
    [
        ("storage/real_disk.py", "os.fdatasync(self._descriptor)", "pass", "was not fsynced"),
        (
            "encryption/applier.py",
            "if after is None:",
            "if after is None and not self._registry.set_registry_row(key, value, seen.row_index):",
            "must write nothing",
        ),
    ],
    ids=["no sync", "a replay writes"],
)
def test_a_node_that_reports_wrongly_is_caught(*, module, right, wrong, finding, tmp_path, require):
    """The fault is planted in a copy of the source, below all that the node counts."""
    require("fuse", "observes the nodes")
    copy_source(tmp_path)
    file = tmp_path / "cluster/reference" / module
    file.write_text(file.read_text().replace(right, wrong))

    code, output = run(tmp_path)

    assert code == 1, output
    assert finding in output


@pytest.mark.long("reference")
@pytest.mark.parametrize("has_program", [False, True], ids=["no fusermount3", "mounting fails"])
def test_without_mounted_disks_the_ticks_say_what_was_taken_on_trust(has_program, tmp_path):
    """The run goes on with plain folders."""
    (tmp_path / "sitecustomize.py").write_text(REFUSED_MOUNT)
    code, output = run(tmp_path, **({} if has_program else {"PATH": "/nowhere"}))

    assert code == 0, output
    assert "1 replay; 1 replay of any epoch taken on trust" in output
    assert "the fsyncs of 2 writes taken on trust" in output
