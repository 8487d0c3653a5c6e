"""Start a node manually: ``python -m reprise.reference_node --name n1 --nodes
n1=HOST:PORT,... --directory DIR``.

Makes a configuration with production defaults from the arguments, writes it to ``DIR/config.json``,
and replaces this process with the node (`cluster.reference.node.main`). Worlds write node
configurations themselves.
"""

import argparse
import os
import sys
from collections.abc import Sequence
from pathlib import Path

import msgspec

from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.process_config import (
    Address,
    ProcessConfig,
    read_process_config,
)

CLUSTER = "by-hand"
PORT = 7000


def main(arguments: Sequence[str] | None = None) -> None:
    """Write the configuration and start the node in this process."""
    parser = argparse.ArgumentParser(
        prog="python -m reprise.reference_node",
        description="Start one node of a cluster.",
    )
    parser.add_argument("--name", required=True, help="name of this node")
    parser.add_argument(
        "--nodes",
        required=True,
        metavar="NAME=HOST:PORT,...",
        type=parse_addresses,
        help="all nodes including this one; the same list for every node",
    )
    parser.add_argument("--directory", required=True, type=Path, help="folder for the node's files")
    parser.add_argument(
        "--key-file",
        type=Path,
        help="start with data keys, encrypted by the key in this file",
    )
    parser.add_argument("--mvcc", action="store_true", help="keep old values too")
    parser.add_argument(
        "--rotate-on-start",
        action="store_true",
        help="replace the data keys once, as soon as this node leads",
    )
    options = parser.parse_args(arguments)
    if options.rotate_on_start and options.key_file is None:
        parser.error("--rotate-on-start needs --key-file")
    if options.name not in options.nodes:
        parser.error(f"--nodes has no address for {options.name}")
    file = options.directory / "config.json"
    config = _config(options.name, options.nodes, file, options.key_file, mvcc=options.mvcc)
    config = msgspec.structs.replace(config, rotate_on_start=options.rotate_on_start)
    file.write_bytes(msgspec.json.encode(config))
    os.execv(  # noqa: S606 - the running interpreter, no shell
        sys.executable,
        [sys.executable, "-m", "reprise.cluster.reference.node.main", "--config", str(file)],
    )


def parse_addresses(text: str) -> dict[str, Address]:
    """Parse ``n1=host:7000,n2=host:7001``. Raises ValueError, which argparse reports."""
    found: dict[str, Address] = {}
    for item in text.split(","):
        name, _, address = item.partition("=")
        host, _, port = address.rpartition(":")
        if not (name and host):
            raise ValueError(item)
        found[name] = (host, int(port))
    return found


def _config(
    name: str, nodes: dict[str, Address], file: Path, key_file: Path | None, *, mvcc: bool
) -> ProcessConfig:
    """Return the configuration for the next start; ``incarnation`` continues that of `file`."""
    starts = read_process_config(str(file)).node.incarnation if file.exists() else 0
    return ProcessConfig(
        node=NodeConfig(
            name=name,
            peers=tuple(nodes),
            incarnation=starts + 1,
            mvcc=mvcc,
            encryption=key_file is not None,
        ),
        cluster=CLUSTER,
        listen=nodes[name],
        peers=nodes,
        data=str(file.parent / "data"),
        key_file="" if key_file is None else str(key_file.absolute()),
    )
