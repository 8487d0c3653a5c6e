"""Clients that misreport lost replies are found: two planted ones, and a right one that passes."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from background_work import run_to_the_end

from reprise.cluster.systems.system import Fail, Node, System
from reprise.commands.campaign.systems import client_lint
from reprise.commands.campaign.systems.client_lint import (
    METHODS,
    ClientFails,
    LostReply,
    MethodLint,
    lint_client,
    problem_of,
)
from reprise.commands.cli import main


class Store:
    """A database in this process. A write needs two requests: it is begun, then confirmed."""

    def __init__(self) -> None:
        self.values: dict[str, Any] = {}
        self.elements: list[int] = []

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while line := await reader.readline():
            f, *arguments = json.loads(line)
            answer: Any = None
            if f == "write":
                self.values[arguments[0]] = arguments[1]
            elif f == "read":
                answer = self.values.get(arguments[0])
            elif f == "add":
                self.elements.append(*arguments)
            elif f == "add_once":
                is_new = arguments[0] not in self.values
                self.elements += arguments[1:] if is_new else []
                answer = [self.values.setdefault(arguments[0], len(self.elements)), is_new]
            elif f == "elements":
                answer = self.elements
            writer.write(json.dumps(answer).encode() + b"\n")
        writer.close()


class Client:
    """Says what it knows."""

    def __init__(self, node: Node) -> None:
        self.node = node

    async def connect(self) -> None:
        self.reader, self.writer = await asyncio.open_connection(self.node.address, self.node.port)

    async def aclose(self) -> None:
        self.writer.close()
        await self.writer.wait_closed()

    async def ask(self, *request: Any) -> Any:
        self.writer.write(json.dumps(request).encode() + b"\n")
        if not (line := await self.reader.readline()):
            raise ConnectionResetError("the server is gone")
        return json.loads(line)

    async def read(self, key: str) -> Any:
        return await self.ask("read", key)

    async def write(self, key: str, value: int) -> None:
        await self.ask("begin")
        await self.ask("write", key, value)

    async def add(self, element: int) -> None:
        await self.ask("add", element)

    async def elements(self) -> Any:
        return await self.ask("elements")


class Pessimist(Client):
    """Takes a broken connection for a failure."""

    async def ask(self, *request: Any) -> Any:
        try:
            return await super().ask(*request)
        except ConnectionResetError as error:
            raise Fail("no connection") from error


class Retrier(Client):
    """Sends a request again when the connection breaks, as many libraries do."""

    async def ask(self, *request: Any) -> Any:
        try:
            return await super().ask(*request)
        except ConnectionResetError:
            await self.aclose()
            await self.connect()
            return await super().ask(*request)


class Conflicted(Client):
    """Sends a request again, and the server refuses the second one: the first has changed the
    value.
    """

    async def ask(self, *request: Any) -> Any:
        try:
            return await super().ask(*request)
        except ConnectionResetError:
            await self.aclose()
            await self.connect()
            await super().ask("read", "the answer is a conflict")
            raise Fail("409 conflict") from None


class LockedOut(Client):
    """Has the wrong password."""

    async def write(self, key: str, value: int) -> None:
        raise PermissionError("401 wrong password")


class Forgetful(Client):
    """Reads text where a number was written."""

    async def read(self, key: str) -> Any:
        return str(await super().read(key))


class Misshapen(Client):
    """Returns something else than a list."""

    async def elements(self) -> Any:
        return 7


class Optimist(Client):
    """Swallows errors, so that a method returns as if it had an answer."""

    async def ask(self, *request: Any) -> Any:
        try:
            return await super().ask(*request)
        except ConnectionResetError:
            return None


class WithIds(Client):
    """Passes on the id that it is given."""

    async def add_once(self, session: int, number: int, element: int) -> Any:
        return (await self.ask("add_once", f"{session}/{number}", element))[0]

    async def added_once(self) -> Any:
        return await self.ask("elements")


class RetriesWithIds(WithIds, Retrier):
    """Sends a request again with the same id, which does no harm."""


class OwnIds(WithIds):
    """Gives each connection sessions of its own."""

    async def add_once(self, session: int, number: int, element: int) -> Any:
        port = self.writer.get_extra_info("sockname")[1]
        return await super().add_once(session * 100_000 + port, number, element)


class TellsDuplicates(WithIds):
    """Returns the whole answer, which says whether the request was new."""

    async def add_once(self, session: int, number: int, element: int) -> Any:
        return str(await self.ask("add_once", f"{session}/{number}", element))


class HidesDuplicates(WithIds):
    """Returns each element once."""

    async def added_once(self) -> Any:
        return dict.fromkeys(map(str, await super().added_once()), 1) or {"0": 0}


def lint(client: type[Client]) -> dict[str, str]:
    """The problem of each method of a client, on a store of its own."""
    found = lint_methods(client, "write", "add")
    assert [(remark.method, remark.confirmed) for remark in found] == [("write", 2), ("add", 2)]
    return {remark.method: remark.problem for remark in found}


def lint_methods(client: type[Client], *methods: str) -> list[MethodLint]:
    """The verdicts about `methods`."""

    class Database(System):
        timeout_s = 0.3

        def command(self, node: Node) -> list[str]:
            return []

        async def client(self, node: Node) -> Client:
            made = client(node)
            await made.connect()
            return made

    async def main() -> list[MethodLint]:
        server = await asyncio.start_server(Store().serve, "127.0.0.1", 0)
        port = server.sockets[0].getsockname()[1]
        places: dict[str, Any] = {"data": Path(), "folder": Path(), "runs": lambda _: None}
        node = Node("n1", number=1, address="127.0.0.1", port=port, **places)
        found = await lint_client(Database(), [node], methods)
        server.close()
        return found

    return run_to_the_end(main())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("client", "said"),
    [
        (WithIds, ""),
        (RetriesWithIds, ""),
        (OwnIds, "took effect twice when it was repeated"),
        (TellsDuplicates, "return only the part of the answer that stays the same"),
        (HidesDuplicates, "added_once must return a list"),
    ],
)
def test_a_method_that_takes_an_id_is_called_twice(client: type[Client], said: str) -> None:
    """The second call comes from a new client, and must change nothing."""
    [found] = lint_methods(client, "add_once")

    assert said in found.problem + found.failure
    assert bool(found.problem or found.failure) is bool(said)


@pytest.mark.slow
def test_a_client_that_leaves_the_outcome_open_passes() -> None:
    """Its connection broke, or it waited: it cannot know more."""
    assert lint(Client) == {"write": "", "add": ""}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("client", "problem"),
    [
        (Pessimist, "failed, but took effect"),
        (Retrier, "took effect twice"),
        (Conflicted, "failed, but took effect"),
    ],
)
def test_a_planted_client_is_caught(client: type[Client], problem: str) -> None:
    """Both methods are wrong, although the second write of a value does not show by itself."""
    assert {found.partition(":")[0] for found in lint(client).values()} == {problem}


@pytest.mark.parametrize(
    ("client", "method", "failure"),
    [
        (LockedOut, "write", "the client's write fails without any fault: 401 wrong password"),
        (Forgetful, "write", "the client's read does not show what write did"),
        (Misshapen, "add", "the client's elements returns something else than it must: TypeError"),
    ],
)
def test_a_client_that_fails_without_any_fault_is_not_checked(
    client: type[Client], method: str, failure: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """That is a mistake of its author, and says nothing about lost replies."""
    monkeypatch.setattr(client_lint, "_ATTEMPTS", 1)
    monkeypatch.setattr(client_lint, "_SETTLE_S", 0)

    [found] = lint_methods(client, method)

    assert found.failure.startswith(failure)
    assert (found.confirmed, found.problem) == (0, "")


def test_the_command_names_what_fails_without_any_fault(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Nothing is known then, also if another method is right; it is no internal error."""
    file = tmp_path / "db.toml"
    file.write_text('[system]\ncommand = ["db"]\nclient = ["client"]\n')
    found = [MethodLint("add", 1, 1, ""), MethodLint("write", 0, 0, "", "it fails: 401")]
    monkeypatch.setattr("reprise.commands.campaign.run.isolation.ensure_isolation", lambda: None)
    monkeypatch.setattr(client_lint, "lint_system", lambda *_: (found, []))

    assert main(["lint", "--quiet", "--system", str(file)]) == 2
    assert "write  not checked: it fails: 401" in capsys.readouterr().out

    monkeypatch.setattr(client_lint, "lint_system", Mock(side_effect=ClientFails("no client")))
    assert main(["lint", "--quiet", "--system", str(file)]) == 2
    assert "no client" in capsys.readouterr().out


@pytest.mark.slow
def test_a_client_that_swallows_errors_is_caught() -> None:
    """Its methods return whatever happened."""
    assert all(problem.startswith("returned") for problem in lint(Optimist).values())


@pytest.mark.parametrize(
    ("outcome", "effects", "problem"),
    [
        ("unknown", 1, ""),
        ("unknown", 0, ""),
        ("refused", 0, ""),
        ("ok", 1, ""),
        ("ok", 0, "returned, but took no effect"),
        ("refused", 1, "failed, but took effect"),
        ("unknown", 2, "took effect twice"),
    ],
)
def test_what_a_client_may_say(outcome: str, effects: int, problem: str) -> None:
    """A failure without effect is right: the request was only the begin of a transaction."""
    assert problem_of([LostReply(outcome, effects)]).partition(":")[0] == problem


def test_a_refused_second_request_is_named_as_a_reason() -> None:
    """`Fail` was right for it. A client that sent nothing more has not sent the request twice."""
    twice = "the client may have sent the request twice"

    assert twice in problem_of([LostReply("refused", 1, asked_again=True)])
    assert twice not in problem_of([LostReply("refused", 1, asked_again=False)])


def test_a_client_that_returns_without_an_answer_is_caught() -> None:
    """It has not asked again either, so it cannot know the outcome."""
    assert problem_of([LostReply("ok", 1, asked_again=False)]).startswith(
        "returned without an answer"
    )


def test_every_method_that_changes_something_is_checked() -> None:
    """The workloads call these; the others only read, or their effect cannot be read back."""
    from reprise.workloads.on_systems import ON_SYSTEMS  # noqa: PLC0415 - compared with the catalogue

    called: set[str] = set()
    for ways in ON_SYSTEMS.values():
        for way in ways:
            called |= {*way.methods}
    reads = {"read", "elements", "added_once", "effects", "count", "balances", "watch"}
    assert called - reads - {"acquire", "release", "fenced_write", "delete", "compact"} <= {
        *METHODS
    }
