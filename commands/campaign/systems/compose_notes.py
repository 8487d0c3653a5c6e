"""Remarks for the verdict on a Docker Compose project: what a run has not checked, and advice for a
compose file whose services were taken for one store, but differ without any fault. Pure.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from math import inf
from typing import Any, Final

from reprise.cluster.node_names import service_of
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.services import stores_of
from reprise.cluster.systems.system import System
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.run.recovery import AWAIT_SERVICE
from reprise.harness.checkers.stored_traits import stored_traits
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.run_result import RunResult
from reprise.reports.fault_counts import fault_count
from reprise.reports.finding_operations import named_operations

UNCHECKED: Final = "unchecked"
"""In the final state of a container of which nothing tells whether it serves."""
RESTART_PORTS: Final = "restart_ports"
"""There too: its ports that only a restart opened, and that did not have to answer."""


def limits_of(system: System, asked: Collection[str], state: Mapping[str, Any]) -> Iterator[str]:
    """Yield what a run has not checked, whose clients went to the nodes `asked`."""
    containers = containers_of(system)
    if silent := [node for node in state if UNCHECKED in state[node]["0"] and node not in asked]:
        yield (
            f"nothing but exits and logs was checked of {', '.join(silent)}; "
            "a healthcheck or a declared port would show whether a service works again"
        )
    for node in state:
        for port in state[node]["0"].get(RESTART_PORTS, ()):
            yield (
                f"port {port} of {node} was not checked, because only a restart opened it; "
                "if it must stay open, add a healthcheck"
            )
    if not asked:  # test commands may go anywhere
        return
    reached = [node for nodes in stores_of(system).values() for node in nodes]
    groups = {*map(service_of, reached)}
    others = [
        node
        for node, container in containers.items()
        if not container.is_job and service_of(node) not in groups
    ]
    if others and reached and all("protocol" in containers[node].settings for node in reached):
        yield (
            f"no request went through your own code: clients speak only to {', '.join(reached)}, "
            f"and not to {', '.join(others)}; see docs/compose.md"
        )


def how_to_separate(system: System, results: RunResult, history: Sequence[Operation]) -> str:
    """Return the line that makes two stores of one, if its services differ without any fault."""
    containers, stores = containers_of(system), stores_of(system)
    faults_ns = (
        operation.time_ns
        for operation in history
        if operation.process == NEMESIS and operation.f != AWAIT_SERVICE
    )
    calm_ns = min(faults_ns, default=inf) if fault_count(results) else inf
    for name, checker in results.checkers.items():
        if checker.valid is not False or stored_traits(name, checker).promise != "data":
            continue
        for found in map(Finding.of, checker.evidence):
            ends_ns = (operation.ended.time_ns for operation in named_operations(found, history))
            nodes = stores.get(found.store) or next(iter(stores.values()), ())
            services = [*dict.fromkeys(containers[node].service for node in nodes)]
            if len(services) > 1 and max(ends_ns, default=found.time_ns or inf) <= calm_ns:
                return (
                    f"{', '.join(services)} were checked as one store, and failed without any "
                    f"fault. If {services[-1]} holds other data, add to its x-reprise "
                    f"`store: {services[-1]}`"
                )
    return ""
