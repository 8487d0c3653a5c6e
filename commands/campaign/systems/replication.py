"""Choose the checkers that test a user's replicated store for the same guarantees as the reference
cluster, Reprise's own Raft store. If the system lacks a method or an attribute that one of them
needs, `NotTested` says so in the verdict.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from reprise.cluster.node_names import service_of
from reprise.cluster.systems.services import client_nodes, stores_of
from reprise.cluster.systems.system import has_backups
from reprise.cluster.worlds.run_settings import RunSettings
from reprise.commands.campaign.systems.fault_list import is_application
from reprise.commands.campaign.systems.resolved_run import ResolvedRun
from reprise.harness.checkers.checker import Checker, Run, Verdict
from reprise.harness.checkers.raft.logged_rules import LoggedRules
from reprise.harness.checkers.raft.logged_states import LoggedStates
from reprise.harness.checkers.raft.periods import Periods
from reprise.harness.checkers.run.event_sites import EventSites
from reprise.harness.checkers.run.majority import MajorityServes
from reprise.harness.checkers.run.member_agreement import METHOD, MemberAgreement
from reprise.harness.checkers.run.node_agreement import AGREED, REPLAYS
from reprise.harness.checkers.run.restores import RESTORED, Restores
from reprise.harness.checkers.run.rollbacks import WIPED, Rollbacks
from reprise.harness.checkers.run.synced_writes import SURVIVED, SyncedWrites
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.joint import JOINABLE
from reprise.harness.runner.test import Test
from reprise.nemesis.catalogue import nemeses_in
from reprise.workloads.promise.definition import Definition
from reprise.workloads.system_client import RunClients


class NotTested:
    """Has a line for each guarantee that a system lacks a method or attribute for."""

    name = "not tested"

    def __init__(self, needs: Mapping[str, str]) -> None:
        ticks = tuple(
            Tick(f"{guarantee} (needs {what})", "{nothing}", counter="nothing")
            for guarantee, what in needs.items()
        )
        self.traits = Traits(promise="none", scope="the run", is_main=True, ticks=ticks)

    def check(self, _run: Run) -> Verdict:
        """See `Checker`."""
        return Verdict(valid=True)


def replication_checkers(
    run: ResolvedRun, limit_ns: int, promises: Mapping[str, str], *, is_compared: bool
) -> list[Checker]:
    """Return the checkers of replication, apart from the one that compares the replicas. `limit_ns`
    is the recovery timeout, and `promises` are by workload.
    """
    system, nodes = run.system, run.own_nodes
    is_database = not promises.keys().isdisjoint({*JOINABLE} - {"jobs"})
    is_replicated = (is_compared or is_database) and len(nodes) > 1 and not is_application(system)
    checkers: list[Checker] = []
    needs = dict.fromkeys((AGREED, REPLAYS), "local_state") if not is_compared else {}
    if is_replicated or system.on_old_disk:
        checkers.append(Rollbacks(system.on_old_disk, system.old_disk_message, limit_ns))
    if system.on_wiped_disk:
        demand, message = system.on_wiped_disk, system.wiped_disk_message
        checkers.append(Rollbacks(demand, message, limit_ns, WIPED))
    is_durable = promises.get("bank") != "constant-total"
    if has_backups(type(system)):
        checkers.append(Restores(nodes, counts_transfers=is_durable))
    else:
        needs[RESTORED] = "save_backup"
    if "power" not in (*nemeses_in(system.faults), *run.nemeses):
        needs[SURVIVED] = "power in faults"
    elif is_replicated:
        checkers.append(SyncedWrites(nodes, is_built_in=is_database, counts_transfers=is_durable))
    if (is_replicated or system.majority_serves) and len(nodes) > 2:
        timeout_ns = round(system.timeout_s * SECOND_NS)
        is_promised, is_stated = system.majority_serves, system.recovery_timeout_s is not None
        checkers.append(
            MajorityServes(
                nodes, limit_ns, timeout_ns, is_promised=is_promised, is_stated=is_stated
            )
        )
    return [*checkers, NotTested(needs)] if is_replicated and needs else checkers


def lists_members(run: ResolvedRun, clients: RunClients, promises: Iterable[Definition]) -> bool:
    """Return whether the system's own nodes are one cluster whose lists of members are compared."""
    is_action = any(METHOD in definition.actions for definition in promises)
    has_method = METHOD in clients.methods and not (is_action or clients.is_control)
    are_asked = {*client_nodes(run.system, run.scenario.nodes)} == {*run.own_nodes}
    return has_method and are_asked and len(run.own_nodes) > 1 and len(stores_of(run.system)) < 2


def with_members(test: Test, settings: RunSettings) -> Test:
    """Return `test` with the checker of the lists of members, if its run compares them."""
    if not settings.members_agree_ns:
        return test
    return replace(test, checkers=(*test.checkers, MemberAgreement()))


def with_raft_checkers(test: Test, run: ResolvedRun) -> Test:
    """Return `test` with the checkers of the events that nodes print. The nodes of a store form a
    cluster, and otherwise those of a service.
    """
    clusters = {node: service_of(node) for node in run.nodes}
    clusters |= {node: store for store, nodes in stores_of(run.system).items() for node in nodes}
    periods = Periods(clusters)
    checkers = (LoggedRules(periods), LoggedStates(periods), EventSites())
    return replace(test, checkers=(*test.checkers, *checkers))
