"""The workers of a run: one coroutine for each client thread and one for the nemesis.

A worker takes an item from its inbox, carries it out, and puts the completion into the shared
mailbox; it makes no decisions. A client belongs to one process; the next process of the thread gets
a new one. Exceptions of clients and nemeses do not reach the interpreter: the operation ends
``info``, because it may have taken effect, and the defect is counted and noted.
"""

from typing import Any, Protocol

from reprise.cluster.worlds.world import Mailbox, World
from reprise.harness.generator import Item, Sleep
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.history.operation import NEMESIS, WRONG_ANSWER, Operation
from reprise.harness.runner.client import Client, Nemesis, WrongAnswer, completion_problems
from reprise.harness.runner.test import Test

CLOSE_WAIT_NS = 5_000_000_000
"""How long the end of a run waits for workers that are busy."""

_STOP = object()


class _Handler(Protocol):
    """What a worker calls for its operations."""

    async def invoke(self, operation: Operation) -> Operation:
        """Carry out the operation. May raise an exception."""

    def close(self) -> None:
        """Release all resources. May raise an exception."""


class RunWorkers:
    """All workers of one run.

    `completions` receives pairs of thread and completed item; a Sleep completes as itself.
    """

    def __init__(self, test: Test, world: World, journal: HistoryJournal) -> None:
        self._world = world
        self._journal = journal
        self.completions: Mailbox[Any] = world.mailbox()
        self._inboxes: dict[int, Mailbox[Any]] = {}
        self._handlers: dict[int, _Handler] = {}
        self._running = 0
        nodes = test.client_nodes or test.nodes
        for thread in range(test.concurrency):
            node = nodes[thread % len(nodes)]
            self._inboxes[thread] = world.mailbox()
            self._handlers[thread] = _ClientHandler(test.client, world, node, journal)
        self._inboxes[NEMESIS] = world.mailbox()
        self._handlers[NEMESIS] = _NemesisHandler(test.nemesis, world)

    def start(self) -> None:
        for thread in self._inboxes:
            self._running += 1
            self._world.spawn(self._serve(thread))

    def hand(self, thread: int, item: Item) -> None:
        """Give `item` to the free `thread`."""
        self._inboxes[thread].put(item)

    async def stop(self) -> None:
        """Stop all workers and wait, at most `CLOSE_WAIT_NS`, until their clients are closed."""
        for inbox in self._inboxes.values():
            inbox.put(_STOP)
        end_ns = self._world.now_ns() + CLOSE_WAIT_NS
        while self._running:
            completed = await self.completions.get(end_ns)
            if completed is None:
                return
            if completed[1] is _STOP:
                self._running -= 1

    async def _serve(self, thread: int) -> None:
        inbox, completions = self._inboxes[thread], self.completions
        handler = self._handlers[thread]
        try:
            while True:
                item: Any = await inbox.get(None)
                if item is _STOP:
                    return
                if type(item) is Sleep:
                    await self._world.sleep(item.duration_ns)
                    completions.put((thread, item))
                else:
                    completions.put((thread, await self._do(handler, item)))
        finally:
            self._close(handler)
            completions.put((thread, _STOP))

    async def _do(self, handler: _Handler, operation: Operation) -> Operation:
        try:
            completion = await handler.invoke(operation)
        except WrongAnswer as error:
            return operation.completed("info", error=f"{WRONG_ANSWER}{error}")
        except Exception as error:  # noqa: BLE001 - recorded and counted, and the run goes on
            return self._defect(operation, f"raised {type(error).__name__}: {error}")
        problems = completion_problems(operation, completion)
        if problems:
            return self._defect(operation, f"returned a wrong completion: {'; '.join(problems)}")
        return completion

    def _defect(self, operation: Operation, what: str) -> Operation:
        culprit = "the nemesis" if operation.process == NEMESIS else "the client"
        text = f"{culprit} {what}"
        self._journal.harness_error(self._world.now_ns(), f"{operation.f}: {text}")
        return operation.completed("info", error=text)

    def _close(self, handler: _Handler) -> None:
        try:
            handler.close()
        except Exception as error:  # noqa: BLE001 - counted; the other clients must be closed too
            text = f"closing a client raised {type(error).__name__}: {error}"
            self._journal.harness_error(self._world.now_ns(), text)


class _ClientHandler:
    """Calls the client of the thread's current process."""

    def __init__(self, prototype: Client, world: World, node: str, journal: HistoryJournal) -> None:
        self._prototype = prototype
        self._world = world
        self._node = node
        self._journal = journal
        self._client: Client | None = None
        self._process = -1

    async def invoke(self, operation: Operation) -> Operation:
        if self._client is None or self._process != operation.process:
            self.close()
            try:
                self._client = await self._prototype.open(
                    self._world, self._node, operation.process
                )
            except Exception as error:  # noqa: BLE001 - nothing was invoked, and that is an answer
                text = f"no client for {self._node}: {type(error).__name__}: {error}"
                self._journal.harness_error(self._world.now_ns(), text)
                return operation.completed("fail", error=text, node=self._node)
            self._process = operation.process
        return await self._client.invoke(operation)

    def close(self) -> None:
        client, self._client = self._client, None
        if client is not None:
            client.close()


class _NemesisHandler:
    """Calls the nemesis, which lasts for the whole run."""

    def __init__(self, nemesis: Nemesis, world: World) -> None:
        self._nemesis = nemesis
        self._world = world

    async def invoke(self, operation: Operation) -> Operation:
        return await self._nemesis.invoke(self._world, operation)

    def close(self) -> None:
        """The interpreter calls `undo`."""
