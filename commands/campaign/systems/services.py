"""Support for systems with several *services*, such as an application with its database and its
workers. The system's *own* nodes are its main service, and the others are *further* services.

This module validates them, spreads the faults over all services, allows the exits that a service
declares, and gives advice if no client reaches a port.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

import msgspec

from reprise.cluster.node_names import OWN, service_of
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.exit_errors import tells_of_bug
from reprise.cluster.systems.services import (
    all_nodes,
    has_client,
    is_worker,
    kind_of,
    nodes_in,
    services_of,
    tells_leader,
    without_a_leader,
)
from reprise.cluster.systems.system import Service, System
from reprise.cluster.trace import Event, Stopped
from reprise.cluster.worlds.errors import WorldFailed
from reprise.commands.campaign.systems.fault_choice import VERB_OF_NEMESIS
from reprise.commands.campaign.systems.resolved_run import ResolvedRun
from reprise.harness.checkers.checker import Checker, Run, Verdict
from reprise.harness.checkers.exits import CRASH_SIGNALS, signal_of
from reprise.harness.checkers.run.circumstances import WithCircumstances
from reprise.harness.checkers.run.stats import Stats
from reprise.harness.checkers.run.unexpected_exits import UnexpectedExits
from reprise.harness.checkers.traits import traits_of
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import ExactFault, Scenario
from reprise.nemesis.catalogue import NEMESES, nemeses_in
from reprise.nemesis.episodes.program_schedule import last_episode, program_episodes
from reprise.nemesis.episodes.schedule import EPISODES, Scope
from reprise.nemesis.episodes.steps import RESTORE_BACKUP, RESTORE_TO_NEW_NODES
from reprise.nemesis.fault_arguments import check_fault_word
from reprise.nemesis.package import Package
from reprise.nemesis.services import one_of, shared
from reprise.nemesis.targets import service_word

_OWN_NEMESES = ("upgrade", "downgrade", "damage")
_OF_OPERATORS = (
    *("remove", "maintain", "wipe", "upgrade", "downgrade", "save-backup", RESTORE_BACKUP),
    *("replace", RESTORE_TO_NEW_NODES),
)
_OWN_VERBS = (*_OF_OPERATORS, "damage")
"""Only the system has versions, and hooks for members, maintenance and backups. Random damage is
always at its last node.
"""


def check_services(system: System, scenario: Scenario) -> None:
    """Raise UserMistake if the services of `system` cannot run, or have the scenario's faults."""
    if containers_of(system) and scenario.world == "ssh":
        raise UserMistake("a compose file does not run over SSH; use --world local, sim or docker")
    if containers_of(system) and scenario.nodes != system.nodes:
        raise UserMistake(f"{scenario.system} names its nodes; leave out --nodes")
    if services_of(system) and scenario.world == "ssh":
        raise UserMistake(
            f"{scenario.system} has services, which do not run over SSH; "
            "use --world local, sim or docker"
        )
    for name, kind in services_of(system).items():
        where = f"{scenario.system}: the service {name}"
        for nemesis in nemeses_in(kind.faults or ()):
            check_fault_word(f"{where}: faults:", nemesis, NEMESES)
    for fault in scenario.faults:
        for what, service, role in _aims(fault):
            if service not in services_of(system):
                continue
            is_exact_wipe = what == fault.f == "wipe"  # unlike the step, it only empties a disk
            if what in _OF_OPERATORS and not is_exact_wipe:
                raise UserMistake(
                    f"{what} is for the system's own nodes, not for those of {service}"
                )
            aimed = services_of(system)[service]
            if role in ("leader", "follower") and aimed.nodes > 1 and not tells_leader(aimed):
                raise UserMistake(
                    f"{what} aims at the {role} of {service}, which does not tell who leads: "
                    f"{without_a_leader(type(system))}"
                )


def _aims(fault: ExactFault) -> Iterator[tuple[str, str, str]]:
    """Yield for each target of a fault that was checked what is done, its service and its role."""
    usual = service_of(next(iter(fault.value.get("order", ())), ""))
    aims = [(fault.f, target) for target in fault.targets or [fault.value.get("target", "")]]
    steps = [shlex.split(step) for step in fault.value.get("steps", ())]
    for what, target in [*aims, *(words[:2] for words in steps if len(words) > 1)]:
        service, role = service_word(target)
        yield what, service or usual, role
        yield what, service_of(target), ""
        yield what, target, ""


def at_services(
    packages: Sequence[Package],
    run: ResolvedRun,
    options: Mapping[str, Any],
) -> list[Package]:
    """Spread random `packages`, made with `options` for the own nodes, over all services."""
    system, found = run.system, []
    for package in packages:
        if package.name == EPISODES and "scope" in options:
            further = map(program_episodes, further_scopes(system, options["scope"]))
            schedule = one_of([part.generator for part in (package, *further)])
            found.append(msgspec.structs.replace(package, generator=schedule))
        else:
            hit = [
                nodes_in(system, name)
                for name, kind in services_of(system).items()
                if _may_hit(package.name, kind)
            ]
            found.append(shared(package, [options["nodes"], *hit]))
    return found


def last_episodes(system: System, own: Scope) -> Any:
    """Return the episodes that end a run: the nodes of each service crash, the own ones last."""
    further = [last for scope in further_scopes(system, own) if (last := last_episode(scope))]
    return [*further, last_episode(own)] if further else last_episode(own)


def _may_hit(nemesis: str, kind: type[Service]) -> bool:
    if nemesis in _OWN_NEMESES or (nemesis == "clients" and not has_client(kind)):
        return False
    return kind.faults is None or nemesis in nemeses_in(kind.faults)


def further_scopes(system: System, own: Scope) -> Iterator[Scope]:
    """Yield what episodes may do to each further service that may have faults."""
    for name, kind in services_of(system).items():
        spared = {verb for nemesis, verb in VERB_OF_NEMESIS.items() if not _may_hit(nemesis, kind)}
        spared |= {"stop"} if "kill" in spared else set()
        if kind.faults is None or kind.faults:
            yield msgspec.structs.replace(
                own,
                nodes=nodes_in(system, name),
                verbs=tuple(verb for verb in own.verbs if verb not in {*spared, *_OWN_VERBS}),
                maintenance=(),
                first=(),
                tells_leader=tells_leader(kind),
                starts_in_parts=kind.recover is Service.recover and not kind.in_order,
            )


class _AllowingExits:
    """Shows a checker the exits of `nodes` as clean stops, unless they are crashes."""

    def __init__(self, checker: Checker, nodes: Collection[str]) -> None:
        self.name, self._checker, self._nodes = checker.name, checker, nodes
        self.traits = traits_of(checker)

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        trace = [
            msgspec.structs.replace(event, cause="stop") if self._is_allowed(event) else event
            for event in run.trace
        ]
        return self._checker.check(msgspec.structs.replace(run, trace=trace))

    def _is_allowed(self, event: Event) -> bool:
        if not (isinstance(event, Stopped) and event.cause == "error"):
            return False
        is_crash = signal_of(event) in CRASH_SIGNALS or tells_of_bug(event.message)
        return event.node in self._nodes and not is_crash


def excusing_exits(checkers: Sequence[Checker], system: System, own: int) -> tuple[Checker, ...]:
    """Return `checkers`, of which that of exits allows those of the services with `may_exit`."""
    free = [node for node in all_nodes(system, own) if _may_exit(system, service_of(node))]
    return tuple(
        _AllowingExits(checker, free) if free and _checks_exits(checker) else checker
        for checker in checkers
    )


def _may_exit(system: System, service: str) -> bool:
    return system.may_exit if service == OWN else kind_of(system, service).may_exit


def _checks_exits(checker: Checker) -> bool:
    inner = checker.checker if isinstance(checker, WithCircumstances) else checker
    return isinstance(inner, UnexpectedExits)


def port_advice(system: System) -> str:
    """Return what to add if no client gets through. Only a worker does without a port."""
    kind = type(system)
    if not is_worker(kind) or not has_client(kind) or containers_of(system):
        return ""
    return "; the system has no `port`, so it counts as a worker: set `port` if it is a server"


@contextmanager
def naming_the_port(system: System) -> Iterator[None]:
    """Add `port_advice` to the failure of making the first client."""
    try:
        yield
    except WorldFailed as failure:
        failure.args = (f"{failure}{port_advice(system)}",)
        raise


def with_port_advice(checkers: Sequence[Checker], system: System) -> list[Checker]:
    """Return `checkers` with `port_advice`, for a client that connects only at its first call."""
    advice = port_advice(system)
    return [
        checker.advising(advice) if isinstance(checker, Stats) else checker for checker in checkers
    ]
