"""Configuration of a node's process: the node's own, its addresses and its files. Data only.

The file is JSON, written by whatever starts the node. Times are nanoseconds of CLOCK_MONOTONIC,
which all processes of one machine share.
"""

from pathlib import Path
from typing import Annotated

import msgspec

from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.requests import CrashOrder

Address = tuple[str, int]
"""Host and port."""


class ConfigRefused(ValueError):
    """The configuration file is missing or invalid."""


class LinkCuts(msgspec.Struct, frozen=True, kw_only=True):
    """The cut links of this node.

    It sends nothing to peers in `to` and ignores messages from those in `sender`.
    """

    to: tuple[str, ...] = ()
    sender: tuple[str, ...] = ()


class ClockRate(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """How much faster than the machine's the node's monotonic clock runs, in parts per million."""

    drift_ppm: Annotated[int, msgspec.Meta(gt=-1_000_000, le=1_000_000_000)]


class ProcessConfig(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The configuration of one node process."""

    node: NodeConfig
    cluster: str
    """The cluster's name; connections from and to other clusters are rejected."""
    listen: Address
    peers: dict[str, Address]
    """Addresses of the other nodes."""
    data: str
    """The data directory: the root of the node's disk."""
    key_file: str = ""
    """The file of the key-encryption key, for nodes with data keys; ``""``: the environment has the
    key (`cluster.reference.node.key_file`)."""
    rotate_on_start: bool = False
    """Whether the node replaces the data keys once, when it leads
    (`cluster.reference.node.start_rotation`).
    """
    undo_log: bool = False
    """Whether the disk records unsynced data: needed for power losses and durability claims."""
    mounted: bool = False
    """Whether `data` is the mount point of a file system that simulates power losses
    (`cluster.reference.storage.mounted_disk`)."""
    trace: str = ""
    """The file that trace events are appended to; ``""``: no trace."""
    run_start_ns: int = 0
    """Start of the run; event times are relative to it."""
    slowdown: Annotated[int, msgspec.Meta(ge=1)] = 1
    """All clocks of the node run so many times slower than the machine's, like that of its run."""
    orders: tuple[CrashOrder, ...] = ()
    """Crash points armed before recovery begins."""
    cuts: LinkCuts = LinkCuts()
    drift_ppm: int = 0
    """See `ClockRate`."""
    parent: int = 0
    """Process id of the harness; this process ends with it. 0: no such process."""
    parts: tuple[str, ...] = ("reprise.cluster.reference.machine.components", "Components")
    """Module, callable and arguments that create the replica's `Components`."""


def read_process_config(path: str) -> ProcessConfig:
    """Read the file at `path`. Raises ConfigRefused."""
    try:
        config = msgspec.json.decode(Path(path).read_bytes(), type=ProcessConfig)
    except (OSError, msgspec.DecodeError) as error:
        raise ConfigRefused(f"{path}: {error}") from error
    missing = sorted(set(config.node.peers) - {config.node.name} - set(config.peers))
    if missing:
        raise ConfigRefused(f"{path}: no address for {', '.join(missing)}")
    return config
