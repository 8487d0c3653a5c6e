"""``reprise repair``: make a stopped node of the reference cluster start
again (docs/reference-cluster.md#data-keys).
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import click

from reprise.commands.cli.help_page import CommandGroup
from reprise.commands.cli.reference.file_owner import take_owner
from reprise.commands.cli.reference.keys import NodesType, key_file_option
from reprise.harness.errors import UserMistake

_DATA_DIR: Final = click.argument("data_dir", type=click.Path(path_type=Path))
_YES: Final = click.option(
    "--yes", is_flag=True, help="Repair; without this, only say what would change."
)


@click.group(name="repair", cls=CommandGroup, example="repair set-epoch store/latest/nodes/n1/data")
def command() -> None:
    """Repair the data folder DATA_DIR of a stopped node that cannot start.

    Each command says what it would write. With --yes it does so, and keeps a copy of the file that
    it replaces. A running node is refused.
    """


@command.command(
    name="skip-entry",
    example='repair skip-entry DATA_DIR --index 812 --reason "registered by mistake"',
)
@_DATA_DIR
@click.option("--index", type=click.IntRange(min=1), required=True, help="The entry to skip.")
@click.option("--reason", required=True, help="Why; it is kept beside the log.")
@key_file_option
@_YES
def skip_entry(data_dir: Path, index: int, reason: str, key_file: Path | None, yes: bool) -> int:
    """Skip a committed entry that halts every replica. Run it on each of them.

    They exit with code 78 there. An entry that only one replica cannot apply is never skipped:
    remove the cause, such as a full disk or a missing key, and start the node.
    """
    from reprise.cluster.reference.node.repair import plan_skip

    def plan(disk: Any) -> Any:
        return plan_skip(disk, index, reason, _try_start(disk, key_file).halt)

    return _repair(data_dir, plan, yes=yes)


@command.command(name="set-epoch", example="repair set-epoch DATA_DIR")
@_DATA_DIR
@click.option(
    "--epoch",
    type=click.IntRange(min=1),
    help="The last epoch to leave out. Default: 16 after the last one that the node knows.",
)
@_YES
def set_epoch(data_dir: Path, epoch: int | None, yes: bool) -> int:
    """Replace a lost or old keys.json from the node's own store, with unused epochs.

    Use it if the node refuses to start, with exit code 1 and LocalEpochRollback.
    """
    from reprise.cluster.reference.node.repair import plan_epoch

    return _repair(data_dir, lambda disk: plan_epoch(disk, epoch, time.time_ns()), yes=yes)


@command.command(
    name="resync-sidecar", example="repair resync-sidecar DATA_DIR --from n1=127.0.0.1:7000"
)
@_DATA_DIR
@click.option(
    "--from",
    "leader",
    type=NodesType(),
    required=True,
    metavar="NAME=HOST:PORT,...",
    help="Where the running nodes listen.",
)
@_YES
def resync_sidecar(data_dir: Path, leader: dict[str, tuple[str, int]], yes: bool) -> int:
    """Replace a lost, old or damaged keys.json by what the cluster knows."""
    from reprise.cluster.reference.encryption.identity import full_node_id
    from reprise.cluster.reference.node.repair import owner_of, plan_resync
    from reprise.cluster.reference.query_cli import query_leader
    from reprise.cluster.requests import Request

    def plan(disk: Any) -> Any:
        caller = {"caller_full_node_id": full_node_id(owner_of(disk).node)}
        reply = asyncio.run(query_leader(leader, Request("admin.ResyncSidecar", caller)))
        if reply.status != "ok":
            raise UserMistake(f"the cluster does not answer: {reply.message}")
        return plan_resync(disk, reply.value, time.time_ns())

    return _repair(data_dir, plan, yes=yes)


def _repair(data_dir: Path, plan: Callable[[Any], Any], *, yes: bool) -> int:
    """Print the plan for a copy of the folder and carry it out if that is wanted."""
    from reprise.cluster.reference.node.data_folder import FolderRefused, read_data_folder
    from reprise.cluster.reference.node.fatal_errors import REFUSALS
    from reprise.cluster.reference.node.repair import RepairRefused, carry_out
    from reprise.cluster.reference.storage.disk import LockHeld
    from reprise.cluster.reference.storage.real_disk import RealDisk

    try:
        repair = plan(read_data_folder(data_dir))
        if not yes:
            click.echo(f"would {repair.text}; nothing is changed without --yes")
            return 0
        kept = carry_out(
            RealDisk(str(data_dir)),
            repair,
            lambda new, old: take_owner(data_dir / new, data_dir / old),
        )
    except (FolderRefused, RepairRefused) as refusal:
        raise UserMistake(str(refusal)) from None
    except LockHeld:
        raise UserMistake(f"a node is running on {data_dir}; stop it first") from None
    except REFUSALS as error:
        raise UserMistake(
            f"{data_dir} cannot be repaired: {type(error).__name__}: {error}"
        ) from None
    click.echo(f"done: {repair.text}" + (f"; the old file is {kept}" if kept else ""))
    return 0


def _try_start(disk: Any, key_file: Path | None) -> Any:
    """Start the node on a copy of `disk`, in memory. Raise UserMistake if its key is missing."""
    from reprise.cluster.reference.encryption.sidecar import SIDECAR_NAME
    from reprise.cluster.reference.machine.components import Components
    from reprise.cluster.reference.node.config import NodeConfig
    from reprise.cluster.reference.node.dump import copy_disk
    from reprise.cluster.reference.node.key_file import KEY_VARIABLE, key_source
    from reprise.cluster.reference.node.repair import keeps_versions, owner_of
    from reprise.cluster.worlds.reference.simulator.recovery_check import check_recovery

    owner = owner_of(disk)
    encrypted = disk.exists(SIDECAR_NAME)
    kek = key_source("" if key_file is None else str(key_file), os.environ)
    if encrypted and kek is None:
        raise UserMistake(f"{owner.node} has data keys; give its --key-file or {KEY_VARIABLE}")
    config = NodeConfig(
        name=owner.node,
        peers=owner.voters,
        groups=sum(name[:1] == "g" and name[1:].isdigit() for name in disk.list("")),
        mvcc=keeps_versions(copy_disk(disk)),
        encryption=encrypted,
    )
    result = check_recovery(copy_disk(disk), config, Components(), kek if encrypted else None)
    if result.refusal and result.halt is None:
        raise UserMistake(f"{owner.node} does not get as far as this entry: {result.refusal}")
    return result
