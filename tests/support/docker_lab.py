"""The node image, made once, and a small world on it, for tests of the world `docker`."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.worlds.errors import WorldMissing
from reprise.cluster.worlds.hosts.docker.cleanup import HARNESS, RUN
from reprise.cluster.worlds.hosts.docker.daemon import connect, require_host
from reprise.cluster.worlds.hosts.docker.holders import interface_of
from reprise.cluster.worlds.linux.programs import LocalRunner
from reprise.cluster.worlds.reference.docker.image import node_image
from reprise.cluster.worlds.reference.docker.world import DockerOptions, DockerWorld


@cache
def image() -> str:
    """The tag of the node image; skips the test where there is none to be had."""
    try:
        require_host()
        client = connect()
        tag = node_image(client, "", print)
        client.close()
    except WorldMissing as missing:
        pytest.skip(f"{missing}: it runs nodes in containers")
    return tag


def made_by(client: Any, harness: int) -> list[Any]:
    """Containers and networks that a process has made."""
    found = [
        *client.containers.list(all=True, filters={"label": HARNESS}, sparse=True),
        *client.networks.list(filters={"label": HARNESS}),
    ]
    return [
        thing for thing in found if thing.attrs["Labels"][HARNESS].split(" ")[2] == str(harness)
    ]


def world(
    directory: Path, config: NodeConfig, nodes: Sequence[str] = (), **options: Any
) -> DockerWorld:
    """A docker world of `nodes`; where none are named, of those in `config`."""
    return DockerWorld(
        nodes or config.peers,
        directory=directory,
        config=config,
        options=DockerOptions(image=image(), **options),
    )


def tables_of(run: str) -> str:
    """The tables of nft in the network namespaces of a run's nodes."""
    with closing(connect()) as client:
        labelled = {"label": f"{RUN}={run}", "name": "-network$"}
        holders = client.containers.list(filters=labelled, ignore_removed=True)
    namespaces = [interface_of(holder, "").namespace for holder in holders]
    return "".join(LocalRunner(path)(["nft", "list", "tables"]) for path in namespaces)
