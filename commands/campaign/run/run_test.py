"""`run_test`: the steps of one test, in order. It is what ``run!`` is in Jepsen.

Every test takes these steps: a seed of a search, a recording of file operations, the recovery from
a crash state, in real time or in simulation. What differs between them is their `Testbed`:

=========================================  =====================================================
`systems.execution.RealTimeTestbed`        a user's system on real processes
`systems.crash_states.recorded_run`        the same, and its disks record all file operations
`systems.crash_states.resumed_run`         the same, on the disks that a crash could have left
`systems.runner`                           a user's system in the simulator
`reference.real_nodes`                     our own Raft store on real processes
`reference.simulation`                     our own Raft store in its simulator
=========================================  =====================================================
"""

from __future__ import annotations

from collections.abc import Coroutine
from contextlib import AbstractContextManager
from typing import Any, Protocol, TypeVar

from reprise.cluster.worlds.tape import Tape
from reprise.cluster.worlds.world import World
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.runner.interpreter import run as interpret
from reprise.harness.runner.test import Test

Result_co = TypeVar("Result_co", covariant=True)


def run_test(testbed: Testbed[Result_co]) -> Result_co:
    """Run one test, and return its result. Raises RunFailed and UserMistake.

    1. Open the world: the hosts, network and disks of the nodes, real or simulated.
    2. Start the nodes.
    3. Plan the test: the seed chooses generators, nemeses and checkers.
    4. Prepare the load.
    5. Interpret the generator, and record the history. Its phases are load with faults, healing,
       recovery, and final reads and writes; see `harness.runner.test.arrange`.
    6. Inspect the nodes while they still run.
    7. Stop the nodes, also after an error.
    8. Check the history.

    The scenario has been validated before. The caller stores the result with
    `commands.campaign.run.storing.store_finished`, since a search keeps only some of its runs.
    """

    async def test_the_nodes(world: World) -> None:
        try:
            await testbed.start_nodes()
            test = await testbed.plan_test()
            if await testbed.prepare_load():
                await interpret(test, world, testbed.journal, testbed.tape.stream("generator"))
                await testbed.inspect_nodes()
        finally:
            await testbed.stop_nodes()

    with testbed.open_world() as world:
        world.run(test_the_nodes(world))
    return testbed.check_history()


class WorldWithLoop(World, Protocol):
    """A world that has its own event loop, in real or simulated time."""

    def run(self, main: Coroutine[Any, Any, None]) -> None:
        """Run until `main` finishes."""


class Testbed(Protocol[Result_co]):
    """A program in a world, with one method for each step of `run_test`. It serves one test."""

    tape: Tape
    """The source of all random choices."""
    journal: HistoryJournal
    """Records the history. It exists once the world is open."""

    def open_world(self) -> AbstractContextManager[WorldWithLoop]:
        """Make the world. If the time of a search ends in the block, the block ends without an
        error, and the history so far is checked.
        """

    async def start_nodes(self) -> None:
        """Return when the nodes are ready for clients."""

    async def plan_test(self) -> Test:
        """Return the generator, client, nemesis and checkers of this test."""

    async def prepare_load(self) -> bool:
        """Do what must precede the first operation. Return False if the program has failed in
        that, and so gets no load.
        """
        return True

    async def inspect_nodes(self) -> None:
        """Collect what checkers need besides the history, such as the final state of each node."""

    async def stop_nodes(self) -> None:
        """Stop all nodes, also after a start that has failed."""

    def check_history(self) -> Result_co:
        """Return the result of the test. The world is closed by now."""
