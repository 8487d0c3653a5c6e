"""How calls of a user's client end: ok, definite failure, unknown, or a defect of the client."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

import pytest

from reprise.cluster.requests import Reply
from reprise.cluster.systems.system import Fail, Node, System
from reprise.cluster.worlds.system.calls import CallThread, call
from reprise.cluster.worlds.system.connection import SystemConnection

SECOND_NS = 1_000_000_000


class Client:
    """Some calls of each kind, some of which block."""

    async def answers(self) -> int:
        return 7

    def blocks_and_answers(self) -> str:
        return threading.current_thread().name

    async def fails(self) -> None:
        raise Fail("no such table")

    async def breaks(self) -> None:
        raise ConnectionResetError("reset by peer")

    async def hangs(self) -> None:
        await asyncio.Event().wait()

    def blocks(self) -> None:
        threading.Event().wait(5)

    async def is_wrong(self) -> None:
        self.misspelled()  # type: ignore[attr-defined]


class Db(System):
    """Makes clients, and counts them."""

    made = 0
    reachable = True

    def command(self, node: Node) -> list[str]:
        return ["db"]

    def client(self, node: Node) -> Client:
        if not self.reachable:
            raise ConnectionRefusedError("connection refused")
        self.made += 1
        return Client()


def connected(
    use: Callable[[SystemConnection, Db], Coroutine[Any, Any, None]],
    succeeded: Callable[[int], None] = lambda _began_ns: None,
) -> None:
    """Run `use` with a connection to a node that runs nowhere."""

    async def main() -> None:
        place = Path("/nowhere")
        node = Node(
            "n1", number=1, address="", port=0, data=place, folder=place, runs=lambda _: None
        )
        system = Db()
        connection = SystemConnection(system, node, succeeded)
        try:
            await use(connection, system)
        finally:
            connection.close()

    asyncio.run(main())


def asked(connection: SystemConnection, method: str) -> Coroutine[Any, Any, Reply]:
    """Call a method without arguments; one that never answers gets 50 ms."""
    timeout_ns = SECOND_NS // 20 if method in ("blocks", "hangs") else 5 * SECOND_NS
    return connection.invoke(method, (), timeout_ns)


@pytest.mark.parametrize(
    ("method", "status", "made"),
    [
        ("answers", "ok", 1),
        ("blocks_and_answers", "ok", 1),
        ("fails", "refused", 1),
        ("breaks", "unknown", 2),
        ("hangs", "unknown", 2),
        ("blocks", "unknown", 2),
    ],
)
def test_a_call_ends_as_its_outcome_is_known(method: str, status: str, made: int) -> None:
    """After an unknown outcome the next call has a new client, which no late reply can reach."""

    async def use(connection: SystemConnection, system: Db) -> None:
        assert (await asked(connection, "answers")).status == "ok"  # makes the client
        assert (await asked(connection, method)).status == status
        assert (await asked(connection, "answers")).value == 7
        assert system.made == made

    connected(use)


def test_only_a_success_shows_that_a_node_serves() -> None:
    """A client may say `Fail` because it could not connect."""
    began: list[int] = []

    async def use(connection: SystemConnection, _: Db) -> None:
        for method in ("fails", "breaks", "answers"):
            assert began == []
            await asked(connection, method)

    connected(use, began.append)
    assert len(began) == 1


def test_a_blocking_call_has_a_thread_of_its_own() -> None:
    """The event loop, on which faults and other clients depend, is not blocked."""

    async def use(connection: SystemConnection, _: Db) -> None:
        assert (await asked(connection, "blocks_and_answers")).value == "client"

    connected(use)


def test_an_operation_without_a_client_was_not_sent() -> None:
    """A client that cannot connect is a definite failure."""

    async def use(connection: SystemConnection, system: Db) -> None:
        system.reachable = False
        reply = await asked(connection, "answers")

        assert (reply.status, reply.message) == ("refused", "connection refused")

    connected(use)


def test_a_defect_of_the_client_is_not_taken_for_a_fault() -> None:
    """An AttributeError in the system's own file is raised, and the run counts it."""

    async def use(connection: SystemConnection, _: Db) -> None:
        with pytest.raises(AttributeError, match="misspelled"):
            await asked(connection, "is_wrong")

    connected(use)


def test_a_missing_module_is_named_and_its_package_is_not_guessed() -> None:
    """Also one that a method imports when it is called."""

    def imports() -> None:
        import couchdb9  # type: ignore[import-not-found]  # noqa: F401, PLC0415 - does not exist

    async def main() -> None:
        with pytest.raises(ImportError, match=r"'couchdb9'; to install a package: .* PACKAGE$"):
            await call(CallThread(), imports)

    asyncio.run(main())
