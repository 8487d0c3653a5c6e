"""Carry out one run on real nodes. Time is real; load and random faults still come from
the tape.
"""

from __future__ import annotations

import time
from functools import partial
from typing import Any

import msgspec

from reprise.cluster.entry_writes import writes_in
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.cluster.worlds.real_time.log_watch import LogWatch
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.real_worlds import make_world
from reprise.commands.campaign.reference.refused_disks import refused_disks
from reprise.commands.campaign.run.outcome import Finished, final_state, judge_run
from reprise.commands.campaign.run.world_errors import world_errors
from reprise.harness.checkers.reference.first_cause import explain_findings
from reprise.harness.checkers.reference.raft.invariants import RaftChecker
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.journal import Journal
from reprise.harness.runner.interpreter import run as interpret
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
    tape = Tape(scenario.seed)
    plan = make_plan(scenario, tape)
    folder.write_scenario(dump_scenario(scenario))
    state: dict[str, Any] = {}
    disks: dict[str, Any] = {}

    async def main() -> None:
        try:
            await world.up()
            folder.begin()
            if not scenario.faults and scenario.nemesis != [NO_NEMESIS]:
                # An election outlasts the warm-up, and on a busy machine a restart may outlast the
                # load. A crash before the first leader would then leave a run without any write.
                limit_ns = _FIRST_LEADER_NS * world.slowness()
                await wait_until(world, partial(leader_of, world), limit_ns)
            # The ending restarts nodes.
            test = msgspec.structs.replace(
                plan.test, overtime_ns=plan.test.overtime_ns * world.slowness()
            )
            await interpret(test, world, journal, tape.stream("generator"))
            state.update(await final_state(world, plan.node.groups))
            disks.update(await refused_disks(world))
        finally:
            await world.down()

    with folder.open_history() as file, LogWatch(folder.path, plan.test.nodes) as logs:
        journal = Journal(file, time.monotonic_ns)
        with world_errors():
            world = make_world(plan, folder.path, reach)
            world.run(main())
    logs.store(world.start_ns, world.slowdown)
    journal.facts |= world.facts()
    slowed: dict[str, Any] = {"slowdown": world.slowdown} if world.slowdown > 1 else {}
    return judge_run(
        plan=plan,
        journal=journal,
        trace=world.trace(),
        state=state,
        refused_disks=disks,
        raft=RaftChecker(),
        explain=explain_findings,
        draws=tape.draws(),
        ledgers=world.ledgers(),
        entry_writes=writes_in(world.ledgers()),
        unmet_faults=world.unmet_faults,
        fingerprint="",
        duration_ns=world.now_ns(),
        **slowed,
    )
