"""Prepares the nodes of a system under test before their first start: makes their state and their
folders, checks that the program is installed, and calls the user's hook ``prepare``.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Protocol, runtime_checkable

from reprise.cluster.masking.mask import Secrets
from reprise.cluster.node_names import OWN, by_service
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.secrets_around import secrets_of_start
from reprise.cluster.systems.services import make_services, services_of, variables_for_commands
from reprise.cluster.systems.system import Node, System
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.machine_speed import slowness
from reprise.cluster.worlds.system.calls import CallThread
from reprise.cluster.worlds.system.hooks import run_hook
from reprise.cluster.worlds.system.hosts import SystemHosts
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.programs import note_command

PREPARE_TIMEOUT_S = 120.0


@runtime_checkable
class _InheritsVariables(Protocol):
    """A host whose programs get the variables of the user's shell."""

    unset_variables: Sequence[str]


def make_slots(
    system: System,
    names: Sequence[str],
    hosts: SystemHosts,
    *,
    mask: Callable[[Secrets], None],
) -> dict[str, NodeSlot]:
    """Return the nodes with these names on `hosts`, which are open.

    Their commands get the variables of their service, and `mask` gets the passwords among these.
    """
    services = make_services(system)
    slots: dict[str, NodeSlot] = {}

    def run(name: str, command: Sequence[str]) -> None:
        slot, variables = slots[name], {}
        if slot.container is None:
            variables = variables_for_commands(slot.service, slot.node)
            mask(secrets_of_start(system, (), variables))
        note_command(system, command, variables.values())
        arguments = hosts.command(command, slot.service.install)
        timeout_s = max(PREPARE_TIMEOUT_S * slowness(), system.ready_timeout_s)
        slot.host.run(arguments, user=slot.service.user, environment=variables, timeout_s=timeout_s)

    for its_name, members in by_service(names).items():
        service = services[its_name]
        for number, name in enumerate(members, 1):
            host = hosts.hosts[name]
            if isinstance(host, _InheritsVariables):
                host.unset_variables = service.unset_variables
            node = Node(
                name,
                number=number,
                address=host.address,
                port=getattr(service, "node_ports", {}).get(name, service.port),
                data=host.data,
                folder=host.folder,
                runs=partial(run, name),
                writes=host.write,
            )
            slots[name] = NodeSlot(node, service, host, containers_of(system).get(name))
    nodes = {
        service: tuple(slots[name].node for name in members)
        for service, members in by_service(names).items()
    }
    for slot in slots.values():
        slot.node.nodes, slot.node.services = nodes[slot.node.service], nodes
    return slots


def note_program(slot: NodeSlot, program: str, hosts: SystemHosts, folder: Path) -> None:
    """Make the `folder` of a node, with what its `program` has said about its version.

    Raises WorldMissing if the program is not installed.
    """
    service = slot.service
    if service.install and service.version and not program:
        # Tells that the program is missing, also if a shell would start it.
        hosts.command(service.version, service.install)
    folder.mkdir(parents=True, exist_ok=True)
    if program:
        (folder / "version.txt").write_text(program + "\n", encoding="utf-8")


def start_order(system: System) -> list[str]:
    """Return the services of a system in the order of their starts: its own nodes come last."""
    return [*services_of(system), OWN]


async def prepare(system: System, slot: NodeSlot, thread: CallThread) -> None:
    """Call `Service.prepare` in `thread`, and make its files durable. Raises WorldFailed."""
    try:
        await run_hook(system, thread, "prepare", slot.service.prepare, slot.node)
    except WorldFailed:
        raise
    except Exception as error:
        raise WorldFailed(
            f"{slot.name}: preparing it raised {type(error).__name__}: {error}"
        ) from error
    await slot.host.settle()
