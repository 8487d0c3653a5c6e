"""Decide which exits of a system's nodes are no bug. A node may give up while a service that it
needs is down, and the user may have accepted a known cause. The world asks `RulesOfRun` about that
during a run. Pure.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from itertools import takewhile
from typing import Final

from reprise.cluster.node_names import OWN, service_of
from reprise.cluster.systems.compose.deployment import Container, containers_of
from reprise.cluster.systems.compose.programs import is_database
from reprise.cluster.systems.dependency import Dependency
from reprise.cluster.systems.exit_errors import is_about_outage, reports_corruption, uncaught_in
from reprise.cluster.systems.services import is_worker, kind_of, services_of, stores_of
from reprise.cluster.systems.system import System
from reprise.cluster.trace import Event, Stopped
from reprise.commands.campaign.systems.resolved_run import ResolvedRun
from reprise.harness.checkers.acceptance import Acceptance
from reprise.harness.checkers.exits import CRASH_SIGNALS, signal_of
from reprise.harness.checkers.run import paired_faults
from reprise.harness.checkers.run.rejoin import broken_at

_TRAPS: Final = (-5, 133, -31, 159)
"""The exit codes of SIGTRAP and SIGSYS, directly and through a shell."""


def gives_up(ending: Stopped, output: str, *, lost_a_process: bool) -> bool:
    """Return whether a process has chosen to end, or has ended at an error of an outage.

    If it has `lost_a_process` by a kill, that may be the error, and a wrapper
    passes on its signal.
    """
    signal = signal_of(ending)
    if signal == "SIGKILL":
        return lost_a_process
    if ending.exit_code in _TRAPS:
        return False
    uncaught = uncaught_in(output) if ending.exit_code else []
    if signal and not any(exception.may_abort for exception in uncaught):
        return False
    return all(is_about_outage(exception.errors, of_child=lost_a_process) for exception in uncaught)


def acceptance_of(run: ResolvedRun) -> Acceptance:
    """Return what `run` accepts, and which weaknesses its nodes are known for."""
    system = run.system
    kinds = {node: kind_of(system, service_of(node)) for node in run.nodes}
    # The system itself knows which releases it runs.
    weaknesses = {
        node: (system if service_of(node) == OWN else kind).known_weaknesses
        for node, kind in kinds.items()
    }
    of_stores = {store: weaknesses[nodes[0]] for store, nodes in stores_of(system).items()}
    return Acceptance(
        run.scenario.accept,
        weaknesses={"": system.known_weaknesses, **of_stores, **weaknesses},
        dependencies=frozenset(node for node in kinds if issubclass(kinds[node], Dependency)),
    )


class RulesOfRun:
    """Implements `cluster.worlds.system.progress.ExitRules`."""

    def __init__(self, run: ResolvedRun) -> None:
        self._nodes = run.nodes
        self._acceptance = acceptance_of(run)
        self._containers = containers_of(run.system)
        self.needs = needs_of(run.system, run.nodes)

    def is_disturbed(self, node: str, trace: Sequence[Event]) -> bool:
        """See `ExitRules`."""
        return any(
            node in re.split("[ >]", fault.target)
            for fault in paired_faults.faults_in_force(trace)
            if paired_faults.kind_of(fault.action) != "clock"
            and fault.action not in ("cut-clients", "slice-messages")
        )

    def may_excuse(
        self, ending: Stopped, output: str, trace: Sequence[Event], *, lost_a_process: bool = False
    ) -> bool:
        """See `ExitRules`."""
        if signal_of(ending) in CRASH_SIGNALS or reports_corruption(output):
            return False
        if not gives_up(ending, output, lost_a_process=lost_a_process):
            return False
        return lost_a_process or self._is_started_again(ending, trace)

    def _is_started_again(self, ending: Stopped, trace: Sequence[Event]) -> bool:
        if not self._containers:
            return True
        policy = self._containers[ending.node].restarts
        own = [event for event in trace if isinstance(event, Stopped) and event.node == ending.node]
        # The start after a fault is like one by hand, from which Docker counts anew.
        exits = takewhile(lambda stop: stop.cause == "error", reversed(own))
        exits_ns = sorted(stop.at_ns for stop in exits)
        return bool(policy and policy.allows(ending.exit_code, exits_ns))

    def may_repair(self, ending: Stopped, trace: Sequence[Event]) -> bool:
        """See `ExitRules`."""
        is_accepted = self._acceptance.accepts_exit(ending, self._nodes, trace)
        return is_accepted and ending.node not in broken_at(trace)


def needs_of(system: System, nodes: Sequence[str]) -> dict[str, list[str]]:
    """Return for each node that may exit during an outage of others, which these are."""
    if containers := containers_of(system):
        needs = {node: _needed_by(node, containers) for node in nodes if containers[node].restarts}
    else:
        needs = {
            node: [other for other in nodes if _uses(system, service_of(node), service_of(other))]
            for node in nodes
        }
    return {node: needed for node, needed in needs.items() if needed}


def _uses(system: System, service: str, other: str) -> bool:
    """Return whether a service may connect to the `other`, as far as the system tells."""
    user, used = kind_of(system, service), kind_of(system, other)
    if issubclass(user, Dependency) or not used.port or service == other:
        return False
    order = [*services_of(system), OWN]
    starts_later = order.index(service) > order.index(other)
    return starts_later or is_worker(user) or issubclass(used, Dependency)


def _needed_by(node: str, containers: Mapping[str, Container]) -> list[str]:
    """Return the containers that `node` may connect to.

    ``depends_on`` is often incomplete. So it also needs those that its command or variables name,
    and any database. If the file tells nothing, it needs every server. But a database needs only
    what the file tells, and no node needs its peers.
    """
    own = containers[node]
    others = {
        name: other
        for name, other in containers.items()
        if service_of(name) != service_of(node) and node not in _used_by(name, containers)
    }
    words = {*re.findall(r"[\w.-]+", " ".join([*own.command, *own.environment.values()]))}
    servers = [name for name, other in others.items() if _is_server(other)]
    needed = {*own.depends_on, *(name for name in others if words & {*others[name].names})}
    databases = {name for name in others if is_database(others[name])}
    if is_database(own):
        # Its user or its schema is often called like the application.
        needed &= {*own.depends_on, *databases}
    else:
        needed.update(databases if needed else servers)
    return sorted(needed.union(*(_used_by(name, containers) for name in needed)))


def _is_server(container: Container) -> bool:
    has_port = container.ports or "port" in container.settings
    return bool(has_port or container.health) or is_database(container)


def _used_by(node: str, containers: Mapping[str, Container]) -> list[str]:
    """Return the containers on which `node` depends, directly or through others."""
    found = {*containers[node].depends_on}
    for name, container in reversed([*containers.items()]):  # each comes after what it depends on
        if name in found:
            found.update(container.depends_on)
    return sorted(found)
