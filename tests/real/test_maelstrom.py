"""Nodes of Maelstrom's protocol for real: a partition loses messages, which a careless
node needs.
"""

from __future__ import annotations

import shlex
import shutil
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest

import reprise

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("systems")]

EXAMPLES = Path(__file__).parents[2] / "examples" / "maelstrom"
QUICK = {"settle_s": 0.5}


@pytest.fixture(autouse=True)
def _needs(require: Callable[[str, str], str]) -> None:
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")


def run(tmp_path: Path, workload: str, system: str = "maelstrom", **options: Any) -> Any:
    """The result of a load during which n1 is cut off from the others."""
    begun = {"kind": "after", "f": "add" if workload == "set" else "read", "nth": 5}
    return reprise.run(
        workload,
        system=system,
        store=tmp_path,
        faults=[{"f": "partition", "when": begun, "targets": ["n1"]}],
        options=options,
        concurrency=30,
        time_limit_s=2,
    )


@pytest.mark.parametrize(("how", "valid"), [(" --once", False), ("", True)])
def test_a_broadcast_must_repeat_what_a_partition_has_lost(
    tmp_path: Path, how: str, valid: bool
) -> None:
    """Nobody sends a lost datagram again but the node itself."""
    command = f"python3 {EXAMPLES}/broadcast.py{how}"

    result = run(tmp_path, "set", command=command, set="broadcast", settle_s=3)

    assert result.valid is valid, result.findings
    assert (result.data["facts"]["elements_lost"] > 0) is not valid


@pytest.mark.parametrize(("how", "valid"), [(', "--stale"', False), ("", True)])
def test_reads_from_a_copy_are_stale_during_a_partition(
    tmp_path: Path, how: str, valid: bool
) -> None:
    """A node that passes all requests on is linearizable. Both are described in TOML."""
    (tmp_path / "node.py").write_text((EXAMPLES / "key_value.py").read_text())
    file = tmp_path / "mine.toml"
    command = f'command = ["python3", "{{here}}/node.py"{how}]'
    file.write_text(f'[system]\nprotocol = "maelstrom"\nnodes = 3\n{command}\n')

    result = run(tmp_path, "register", str(file), keys=1, cas_percent=0, read_percent=80)

    assert result.valid is valid, result.findings


@pytest.mark.parametrize("world", ["local", "sim"])
def test_the_example_runs_in_a_folder_with_any_name(world: str) -> None:
    """The folder lies right in /tmp, of which a simulation shows only what a command names."""
    with TemporaryDirectory(prefix='it\'s "my" DOM\\user {port} ', dir="/tmp") as folder:
        shutil.copytree(EXAMPLES, folder, dirs_exist_ok=True)
        scenario = Path(folder, "lost-broadcast.toml")

        result = reprise.run(
            scenario=scenario, store=Path(folder, "store"), world=world, rate=20, options=QUICK
        )

        assert result.valid is False
        assert result.data["facts"]["elements_lost"] > 0


NO_NEWLINE = """import json, sys
print(end=json.dumps({"methods": ["read", "write"]}), flush=True)
sys.stdin.read()
"""


@pytest.mark.parametrize("keys", ["", 'protocol = "maelstrom"'])
def test_a_node_that_forgets_the_newline_is_told_so(tmp_path: Path, keys: str) -> None:
    """It hears nothing of the port of the relay, which it does not know."""
    (tmp_path / "node.py").write_text(NO_NEWLINE)
    command = ["python3", f"{tmp_path}/node.py"]
    (tmp_path / "mine.toml").write_text(f"[system]\ncommand = {command}\n{keys}")
    system = str(tmp_path / "mine.toml") if keys else "maelstrom"
    options = {"ready_timeout_s": 0.5, **({} if keys else {"command": shlex.join(command)})}

    with pytest.raises(reprise.HarnessError, match="init got no whole line as an answer"):
        reprise.run("register", system=system, store=tmp_path, nodes=1, options=options)


def test_a_node_that_crashes_is_known_by_its_own_error(tmp_path: Path) -> None:
    """The relay around it adds nothing to its log."""
    options = {"command": f"python3 {EXAMPLES}/broadcast.py", "recovery_timeout_s": 1}

    result = reprise.run(
        "append",
        system="maelstrom",
        world="sim",
        nodes=1,
        nemesis=["none"],
        time_limit_s=0.3,
        seed=1,
        options=options,
        store=tmp_path,
    )

    assert result.causes == ["errors: no-unexpected-failure (KeyError: 'txn', in <module>)"]
