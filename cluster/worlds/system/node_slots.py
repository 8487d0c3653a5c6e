"""The table of the nodes of a system under test, which all parts of `SystemWorld` share.

A node's *slot* holds what outlasts its restarts: its service, its host and its processes so far.
"""

from __future__ import annotations

from collections.abc import Sequence

from reprise.cluster.systems.system import Node, configuration_of
from reprise.cluster.worlds.disks.beside_disk import FilesBesideDisk
from reprise.cluster.worlds.system.hosts import HostOnThisMachine
from reprise.cluster.worlds.system.node import NodeSlot


class NodeSlots(dict[str, NodeSlot]):
    """Node name -> its state. The table is empty until the hosts are open."""

    def __init__(self, members: Sequence[str]) -> None:
        super().__init__()
        self.members = tuple(members)
        """The nodes that get faults and must serve. A continued run leaves out a removed one."""

    def is_running(self, node: str) -> bool:
        """Return whether the node has a process, or has ended as a job."""
        return self[node].running or self[node].is_done

    def of_service(self, service: str) -> list[NodeSlot]:
        """Return the nodes of a service."""
        return [slot for slot in self.values() if slot.node.service == service]

    def running_nodes(self, service: str) -> list[Node]:
        """Return the nodes of a service that have a process, as its hooks get them."""
        return [slot.node for slot in self.of_service(service) if slot.running]

    def addresses(self) -> dict[str, str]:
        """Return the address of each node."""
        return {name: slot.host.address for name, slot in self.items()}

    def pids(self) -> dict[str, list[int]]:
        """Return the processes of each node that runs on this machine."""
        return {
            name: slot.host.processes()
            for name, slot in self.items()
            if isinstance(slot.host, HostOnThisMachine)
        }

    def files_beside_disks(self, *, is_local: bool) -> dict[str, FilesBesideDisk]:
        """Note the files that each node has beside its disk now. A compose file's have none.

        Only in the world ``local`` can processes have written outside of their node's folder.
        """
        return {
            name: FilesBesideDisk(
                slot.host.folder,
                configuration_of(slot.node),
                slot.host.processes if is_local else list,
            )
            for name, slot in self.items()
            if isinstance(slot.host, HostOnThisMachine) and slot.container is None
        }
