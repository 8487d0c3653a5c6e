"""Calls a coroutine function of a test file with two hosts of any world."""

from __future__ import annotations

import asyncio
from contextlib import closing
from pathlib import Path

from simulator_lab import NODES, simulated

from reprise.cluster.worlds.hosts.namespaces.hosts import IsolatedHosts


def on_hosts(world: str, folder: Path, require, function, *arguments):
    """Return the result of `function(hosts, *arguments)`."""
    if world == "sim":
        return simulated(function, *arguments)
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    hosts = _containers(folder) if world == "docker" else IsolatedHosts(NODES, folder)

    async def main():
        await hosts.open()
        with closing(hosts):
            return await function(hosts, *arguments)

    return asyncio.run(main())


def _containers(folder: Path):
    import docker_lab  # noqa: PLC0415 - simulations would load it each time

    from reprise.cluster.worlds.hosts.docker.system_hosts import ContainerHosts  # noqa: PLC0415

    return ContainerHosts(NODES, folder, image=docker_lab.image())


async def logged(host, text: str) -> None:
    """Wait until the programs of `host` have printed `text`."""
    for _ in range(1500):
        if host.log.exists() and text in host.log.read_text():
            return
        await asyncio.sleep(0.02)
    raise AssertionError(f"{host.name} has not printed {text!r}: {host.log.read_text()}")
