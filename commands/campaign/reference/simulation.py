"""Test the reference cluster in its simulator. That is deterministic: the same scenario and seed
give the same bytes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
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
from reprise.commands.campaign.run.run_test import Testbed, run_test
from reprise.commands.campaign.run.stages import report_simulated
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.reference.first_cause import explain_findings
from reprise.harness.checkers.reference.livelock import LivelockFound
from reprise.harness.checkers.reference.raft.invariants import RaftInvariants
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Test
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
    return run_test(_SimulatorTestbed(plan, tape, world, invariants))


class _SimulatorTestbed(Testbed[Finished]):
    """The simulated reference cluster. The plan comes first: it configures the nodes."""

    def __init__(self, plan: Plan, tape: Tape, world: SimWorld, invariants: RaftInvariants) -> None:
        self.tape, self.journal = tape, HistoryJournal()
        self._plan, self._world, self._invariants = plan, world, invariants
        self._is_up = False
        self._state: dict[str, Any] = {}
        self._refused_disks: dict[str, Any] = {}

    @contextmanager
    def open_world(self) -> Iterator[SimWorld]:
        try:
            yield self._world
        except Livelock as livelock:
            self._plan = _for_livelock(self._plan, livelock)
        except OutOfTime:
            if not is_cut():  # `interrupt` has given the run up
                raise
            self._plan = for_safety(self._plan)

    async def start_nodes(self) -> None:
        await self._world.up()
        self._is_up = True

    async def plan_test(self) -> Test:
        return self._plan.test

    async def inspect_nodes(self) -> None:
        self._state = await final_state(self._world, self._plan.node.groups)
        self._refused_disks = await refused_disks(self._world)

    async def stop_nodes(self) -> None:
        if self._is_up:  # a simulation that ends in its start leaves nothing to clean up
            await self._world.down()

    def check_history(self) -> Finished:
        world = self._world
        return judge_run(
            plan=self._plan,
            journal=self.journal,
            trace=world.trace(),
            state=self._state,
            refused_disks=self._refused_disks,
            raft=_Online(self._invariants),
            explain=explain_findings,
            draws=self.tape.draws(),
            entry_writes=world.entry_writes,
            unmet_faults=world.unmet_faults(),
            fingerprint=_fingerprint(world, self.journal.operations),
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
