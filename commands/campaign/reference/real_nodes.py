"""Test the reference cluster on real processes. Time is real; the seed still chooses the load and
the random faults.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

import msgspec

from reprise.cluster.entry_writes import writes_in
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.cluster.worlds.real_time.log_watch import LogWatch
from reprise.cluster.worlds.reference.processes.world import ProcessWorld
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.real_worlds import make_world
from reprise.commands.campaign.reference.refused_disks import refused_disks
from reprise.commands.campaign.run.outcome import Finished, final_state, judge_run
from reprise.commands.campaign.run.run_test import Testbed, run_test
from reprise.commands.campaign.run.world_errors import world_errors
from reprise.harness.checkers.reference.first_cause import explain_findings
from reprise.harness.checkers.reference.raft.invariants import RaftChecker
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.runner.test import Test
from reprise.harness.scenario import NO_NEMESIS, Scenario, dump_scenario
from reprise.harness.store import RunFolder
from reprise.nemesis.episodes.waits import wait_until
from reprise.nemesis.targets import leader_of

_FIRST_LEADER_NS = 10 * SECOND_NS
"""A cluster that has elected nobody by then gets its load and its faults all the same."""


def execute(scenario: Scenario, folder: RunFolder, reach: SshAccess | None = None) -> Finished:
    """Run `scenario` on real nodes whose files are in `folder`; the history is written during the
    run.

    Raises RunFailed with the end of a node's log if the cluster does not start.
    """
    testbed = _RealNodesTestbed(scenario, folder, reach)
    folder.write_scenario(dump_scenario(scenario))
    return run_test(testbed)


class _RealNodesTestbed(Testbed[Finished]):
    """The reference cluster on real processes. The plan comes first: it configures the nodes."""

    def __init__(self, scenario: Scenario, folder: RunFolder, reach: SshAccess | None) -> None:
        self.tape = Tape(scenario.seed)
        self._plan = make_plan(scenario, self.tape)
        self._scenario, self._folder, self._reach = scenario, folder, reach
        self._state: dict[str, Any] = {}
        self._refused_disks: dict[str, Any] = {}

    @contextmanager
    def open_world(self) -> Iterator[ProcessWorld]:
        folder = self._folder
        with folder.open_history() as file, LogWatch(folder.path, self._plan.test.nodes) as logs:
            self.journal = HistoryJournal(file, time.monotonic_ns)
            with world_errors():
                self._world = make_world(self._plan, folder.path, self._reach)
                yield self._world
        logs.store(self._world.start_ns, self._world.slowdown)

    async def start_nodes(self) -> None:
        world = self._world
        await world.up()
        self._folder.begin()
        if not self._scenario.faults and self._scenario.nemesis != [NO_NEMESIS]:
            # An election outlasts the warm-up, and on a busy machine a restart may outlast the
            # load. A crash before the first leader would then leave a run without any write.
            limit_ns = _FIRST_LEADER_NS * world.slowness()
            await wait_until(world, partial(leader_of, world), limit_ns)

    async def plan_test(self) -> Test:
        """The ending restarts nodes, which takes longer on a slow machine."""
        test = self._plan.test
        return msgspec.structs.replace(test, overtime_ns=test.overtime_ns * self._world.slowness())

    async def inspect_nodes(self) -> None:
        self._state = await final_state(self._world, self._plan.node.groups)
        self._refused_disks = await refused_disks(self._world)

    async def stop_nodes(self) -> None:
        await self._world.down()

    def check_history(self) -> Finished:
        world = self._world
        self.journal.facts |= world.facts()
        return judge_run(
            plan=self._plan,
            journal=self.journal,
            trace=world.trace(),
            state=self._state,
            refused_disks=self._refused_disks,
            raft=RaftChecker(),
            explain=explain_findings,
            draws=self.tape.draws(),
            ledgers=world.ledgers(),
            entry_writes=writes_in(world.ledgers()),
            unmet_faults=world.unmet_faults,
            fingerprint="",
            duration_ns=world.now_ns(),
            slowdown=world.slowdown,
        )
