"""Carry out one simulated run. It is deterministic: the same scenario and seed give the
same bytes.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from hashlib import blake2b
from typing import Any

import msgspec

from reprise.cluster.reference.storage.vfs import seed_sqlite_randomness
from reprise.cluster.trace import Event
from reprise.cluster.worlds.reference.simulator.livelock import Livelock
from reprise.cluster.worlds.reference.simulator.world import SimWorld
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import Plan, make_plan
from reprise.commands.campaign.reference.refused_disks import refused_disks
from reprise.commands.campaign.run.cutting_off import OutOfTime, for_safety, is_cut
from reprise.commands.campaign.run.outcome import Finished, final_state, judge_run
from reprise.commands.campaign.run.stages import report_simulated
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.reference.first_cause import explain_findings
from reprise.harness.checkers.reference.livelock import LivelockFound
from reprise.harness.checkers.reference.raft.invariants import RaftInvariants
from reprise.harness.history.journal import Journal
from reprise.harness.history.operation import Operation
from reprise.harness.runner.interpreter import run as interpret
from reprise.harness.scenario import Scenario


class _Online:
    """Returns the verdict of the Raft invariants, which were checked after every event of
    the run.
    """

    name = RaftInvariants.name
    traits = RaftInvariants.traits

    def __init__(self, invariants: RaftInvariants) -> None:
        self._invariants = invariants

    def check(self, run: Run) -> Verdict:
        return self._invariants.verdict()


def simulate(
    scenario: Scenario,
    *,
    recorded: Mapping[str, Sequence[int]] | None = None,
    interrupt: Callable[[], None] | None = None,
) -> Finished:
    """Run `scenario` with its seed, or with `recorded` draws, and judge it.

    `interrupt` is called now and then during the run, and may raise to end it.
    """
    tape = Tape(scenario.seed, recorded)
    return simulate_plan(make_plan(scenario, tape), tape, interrupt=interrupt)


def simulate_plan(
    plan: Plan,
    tape: Tape,
    *,
    observers: Sequence[Callable[[Event], None]] = (),
    make_world: Callable[..., SimWorld] = SimWorld,
    interrupt: Callable[[], None] | None = None,
) -> Finished:
    """Run a plan on the tape from which it was drawn, and judge the run.

    `observers` are called with every event when it happens. `make_world` is called like `SimWorld`
    and may return a subclass that observes more. A run that ends in a livelock is judged by
    that and by the Raft invariants alone: the others need the end that it did not reach.
    """
    seed_sqlite_randomness(tape.seed)
    invariants = RaftInvariants()

    def report() -> None:
        report_simulated(world.now_ns(), plan.scenario.time_limit_s)
        if is_cut():
            raise OutOfTime
        if interrupt is not None:
            interrupt()

    world = make_world(
        plan.test.nodes,
        tape=tape,
        config=plan.node,
        parts=plan.parts,
        options=plan.surroundings,
        observers=(*observers, invariants.observe),
        interrupt=report,
    )
    journal = Journal()
    state: dict[str, Any] = {}
    disks: dict[str, Any] = {}

    async def main() -> None:
        await world.up()
        try:
            await interpret(plan.test, world, journal, tape.stream("generator"))
            state.update(await final_state(world, plan.node.groups))
            disks.update(await refused_disks(world))
        finally:
            await world.down()

    try:
        world.kernel.run(main())
    except Livelock as livelock:
        plan = _for_livelock(plan, livelock)
    except OutOfTime:
        if not is_cut():  # `interrupt` has given the run up
            raise
        plan = for_safety(plan)
    return judge_run(
        plan=plan,
        journal=journal,
        trace=world.trace(),
        state=state,
        refused_disks=disks,
        raft=_Online(invariants),
        explain=explain_findings,
        draws=tape.draws(),
        entry_writes=world.entry_writes,
        unmet_faults=world.unmet_faults(),
        fingerprint=_fingerprint(world, journal.operations),
        duration_ns=world.now_ns(),
        events=world.kernel.events,
    )


def _for_livelock(plan: Plan, livelock: Livelock) -> Plan:
    checkers = (LivelockFound(livelock.at_ns, str(livelock)),)
    test = msgspec.structs.replace(plan.test, checkers=checkers, stimuli={})
    return msgspec.structs.replace(plan, test=test)


def _fingerprint(world: SimWorld, history: Sequence[Operation]) -> str:
    digest = blake2b(world.fingerprint().encode(), digest_size=16)
    digest.update(msgspec.msgpack.encode(history))
    return digest.hexdigest()
