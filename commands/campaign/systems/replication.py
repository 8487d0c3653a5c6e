"""The checkers that give a replicated store the lines of the reference cluster's verdict."""

from __future__ import annotations

from collections.abc import Mapping

from commands.campaign.systems.everyday_list import is_application
from commands.campaign.systems.resolved_run import ResolvedRun
from harness.checkers.checker import Checker, Run, Verdict
from harness.checkers.run.node_agreement import AGREED, REPLAYS
from harness.checkers.run.rollbacks import Rollbacks
from harness.checkers.run.synced_writes import SURVIVED, SyncedWrites
from harness.checkers.traits import Tick, Traits
from nemesis.catalogue import nemeses_in


class NotTested:
    """Has a line for each guarantee that a system lacks a method or attribute for."""

    name = "not tested"

    def __init__(self, needs: Mapping[str, str]) -> None:
        ticks = tuple(Tick(f"{words} (needs {what})", "{nothing}") for words, what in needs.items())
        self.traits = Traits(promise="none", scope="the run", is_main=True, ticks=ticks)

    def check(self, _run: Run) -> Verdict:
        """See `Checker`."""
        return Verdict(valid=True)


def replication_checkers(
    run: ResolvedRun, limit_ns: int, *, is_compared: bool, is_database: bool
) -> list[Checker]:
    """Return those beside the comparison of the replicas. `limit_ns` is the recovery timeout."""
    system = run.system
    is_store = is_compared or is_database
    is_replicated = is_store and len(run.own_nodes) > 1 and not is_application(system)
    rollbacks = Rollbacks(system.on_old_disk, system.old_disk_message, limit_ns)
    if not is_replicated:
        return [rollbacks] if system.on_old_disk else []
    needs = {} if is_compared else dict.fromkeys((AGREED, REPLAYS), "local_state")
    if "power" in (*nemeses_in(system.faults), *run.nemeses):
        checkers: list[Checker] = [rollbacks, SyncedWrites(run.own_nodes, is_built_in=is_database)]
    else:
        checkers, needs[SURVIVED] = [rollbacks], "power in faults"
    return [*checkers, NotTested(needs)] if needs else checkers
