"""Runs the nodes of the reference cluster as processes on this machine's loopback interface.

See `cluster.worlds.reference.processes.host`.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.reference.node.process_config import Address, ProcessConfig
from reprise.cluster.worlds.linux.cleanup import ProcessList, end_leftovers, runtime_directory
from reprise.cluster.worlds.reference.local.ports import HOST, HeldPorts
from reprise.cluster.worlds.reference.local.process import NodeProcess
from reprise.cluster.worlds.reference.processes.disks import NodeDisk
from reprise.cluster.worlds.reference.processes.host import ExitCallback, Host
from reprise.cluster.worlds.reference.processes.same_host import DisksAndClocks


class LocalSite:
    """Implements `Site`.

    Reserves ports, and lists its processes so that the next run can end them if this one is killed.
    """

    def __init__(self, surroundings: DisksAndClocks, listen: Address = (HOST, 0)) -> None:
        """`listen`: see `HeldPorts`."""
        self._surroundings = surroundings
        self._listen = listen
        self._ports: HeldPorts | None = None
        self._list: ProcessList | None = None
        self._hosts: dict[str, _LocalHost] = {}

    async def open(self, cluster: str, folders: Mapping[str, Path]) -> Mapping[str, Host]:
        lists = runtime_directory()
        end_leftovers(lists)
        self._ports = HeldPorts(tuple(folders), self._listen)
        self._list = ProcessList(lists, cluster)
        for folder in folders.values():
            (folder / "data").mkdir()
        await self._surroundings.open(folders)
        for name, folder in folders.items():
            disk = self._surroundings.disk(name, folder)
            address = self._ports.addresses[name]
            environment = self._surroundings.environment(str(folder))
            self._hosts[name] = _LocalHost(folder, address, self._list, disk, environment)
        return self._hosts

    def close(self) -> None:
        for host in self._hosts.values():
            host.destroy()
        self._surroundings.close()
        if self._list is not None:
            self._list.close()
        if self._ports is not None:
            self._ports.release()


class _LocalHost:
    def __init__(
        self,
        folder: Path,
        address: Address,
        processes: ProcessList,
        disk: NodeDisk,
        environment: Mapping[str, str],
    ) -> None:
        self.address = address
        self.home = str(folder)
        self.parent = os.getpid()
        self._folder = folder
        self._processes = processes
        self._disk = disk
        self._environment = environment
        self._process: NodeProcess | None = None

    async def start(self, config: ProcessConfig, ended: ExitCallback) -> NodeProcess:
        config = self._disk.power_on(config)
        file = self._folder / "config.json"
        file.write_bytes(msgspec.json.format(msgspec.json.encode(config)))

        def process_ended(exit_code: int, ended_ns: int) -> None:
            self._processes.remove(process.pid)
            ended(exit_code, ended_ns)

        process = NodeProcess(file, self._folder / "node.log", process_ended, self._environment)
        self._process = process
        self._processes.add(process.pid, str(file))
        return process

    async def lose_power(self) -> None:
        self._disk.lose_power()

    async def dump(self) -> dict[str, Any]:
        return self._disk.dump()

    def destroy(self) -> None:
        """Kill the node's process, if any."""
        if self._process is not None:
            self._process.destroy()
