"""The interfaces `Client` (load) and `Nemesis` (faults), and a nemesis without faults.

Implementations are ``async def`` and await only what `cluster.worlds.world` offers, so the same
client works in simulated and real time. Faults of nodes and networks become completions of type
``fail`` or ``info``, never exceptions. An exception is a defect of the implementation: the
operation is recorded as ``info``, and the run counts a harness error. The exception is
`WrongAnswer`, which accuses the node.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from reprise.cluster.worlds.world import World
from reprise.harness.history.operation import NEMESIS, Operation


class WrongAnswer(Exception):
    """A node answered with something that no correct node says. The text names node and answer."""


class Client(Protocol):
    """The connection of one process to the system under test."""

    async def open(self, world: World, node: str, process: int) -> Client:
        """Return a new client for `process` that talks to `node` first.

        Called on the workload's prototype, once per process; must not change the system. If it
        raises an exception, the operation was not invoked and ends ``fail``.
        """

    async def invoke(self, operation: Operation) -> Operation:
        """Carry out `operation` and return its completion (`Operation.completed`): ``ok``, ``fail``
        or ``info``.

        ``fail`` means that the operation certainly had no effect; if in doubt, return ``info``.
        Must return within its own timeout.
        """

    def close(self) -> None:
        """Close the connection. Called once, when the process has crashed or the run has ended."""


class Nemesis(Protocol):
    """Causes faults. `fs` are the operations that it supports."""

    fs: frozenset[str]

    async def setup(self, world: World) -> None:
        """Prepare; called once before the first operation."""

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Carry out `operation` and return its completion: ``info``, with a value that says what
        was done.
        """

    async def undo(self, world: World) -> None:
        """Undo every remaining fault.

        Called once at the end of every run, even if it failed.
        """


def watchers_of(nemesis: Nemesis) -> Sequence[Callable[[Operation], None]]:
    """Return the functions that `nemesis` wants called with each event of the history: its optional
    attribute `watchers`.
    """
    return getattr(nemesis, "watchers", ())


class IdleNemesis:
    """A nemesis for runs without faults."""

    fs: frozenset[str] = frozenset()

    async def setup(self, world: World) -> None:
        """Do nothing."""

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Complete the operation without a fault."""
        return operation.completed("info")

    async def undo(self, world: World) -> None:
        """Do nothing."""


class _NoClient:
    """The client of a workload that has none of its own."""

    async def open(self, world: World, node: str, process: int) -> Client:
        """Refuse."""
        raise RuntimeError("the workload has no client: run it with --system")

    async def invoke(self, operation: Operation) -> Operation:
        """Complete the operation as failed."""
        return operation.completed("fail")

    def close(self) -> None:
        """Nothing is open."""


NO_CLIENT: Client = _NoClient()


def completion_problems(invoked: Operation, completion: object) -> list[str]:
    """Return everything that is wrong with `completion` as the completion of `invoked`; normally
    nothing.
    """
    if not isinstance(completion, Operation):
        return [f"it should be an Operation, not {completion!r}"]
    problems = []
    if completion.process != invoked.process:
        problems.append(f"the process should stay {invoked.process}, not {completion.process}")
    if completion.f != invoked.f:
        problems.append(f"f should stay {invoked.f!r}, not {completion.f!r}")
    allowed = ("info",) if invoked.process == NEMESIS else ("ok", "fail", "info")
    if completion.type not in allowed:
        problems.append(f"the type should be {' or '.join(allowed)}, not {completion.type!r}")
    return problems
