"""The part of ``reprise lint`` for a *promise*, a workload that the user wrote with operations of
their own. It drops replies to these operations, and checks that the client reports the outcome as
unknown.

Nothing tells how such an operation shows in a read. So its last reply is taken for the one that
confirms it, and only what the client says and sends after that is judged.
"""

from __future__ import annotations

from contextlib import closing
from itertools import count
from typing import Any, Final

from reprise.cluster.requests import Reply
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.system.connection import SystemConnection
from reprise.cluster.worlds.system.reply_cutter import ReplyCutter
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.project.extensions import register_named
from reprise.commands.campaign.systems.lint_verdicts import (
    REPLIES_MAX,
    LostReply,
    MethodLint,
    problem_of,
)
from reprise.harness.history.joint import JOINABLE
from reprise.harness.scenario import workloads_in
from reprise.workloads.catalogue import WORKLOADS
from reprise.workloads.promise.calls import Call
from reprise.workloads.promise.checker import definition_in
from reprise.workloads.promise.definition import Definition
from reprise.workloads.promise.load import PromiseLoad
from reprise.workloads.promise.parts import Action

_ATTEMPTS: Final = 20
"""The application may rightly refuse some drawn arguments."""
_NUMBERS: Final = count(2_000_000, 100)
"""Where the unique arguments of a call begin."""
_SENT_AGAIN: Final = (
    "it sent more after a lost reply, and then succeeded; unless the application ignores a "
    "repeated request, turn off the retries of the client library"
)


def named_promises(kind: type[System], system: str) -> list[Definition]:
    """Return the promises among the `workloads` of a system. Raises UserMistake."""
    names = [part for name in register_named(kind, system) for part in workloads_in(name)]
    entries = [WORKLOADS[name] for name in dict.fromkeys(names) if name not in JOINABLE]
    made = [entry.make(entry.swarm(Tape(0).stream("plan"), {})) for entry in entries]
    return [found for workload in made if (found := definition_in(workload.checkers))]


class PromiseLint:
    """The check of one promise, at the node with the position `node`."""

    def __init__(
        self, definition: Definition, system: System, cutter: ReplyCutter, node: int
    ) -> None:
        self._load = PromiseLoad(definition)
        self._system = system
        self._cutter = cutter
        self._node = cutter.nodes[node]
        self._random = Tape(0).stream("arguments")

    async def lint(self) -> list[MethodLint]:
        """Return the verdict about each operation that changes something."""
        return [await self._lint(action) for action in self._load.definition.writes]

    async def _lint(self, action: Action[Any]) -> MethodLint:
        if failure := await self._failure(action):
            return MethodLint(action.name, 0, 0, "", failure)
        lost: list[LostReply] = []
        while len(lost) < REPLIES_MAX and (lost_reply := await self._lose(action, len(lost) + 1)):
            lost.append(lost_reply)
        # A client need not wait for later replies, such as the one to a goodbye.
        awaited = [at for at, call in enumerate(lost) if call.outcome != "ok" or call.asked_again]
        last = awaited[-1] if awaited else 0
        waited = await self._lose(action, last + 1, closes=False)
        judged = [*lost[last : last + 1], *([waited] if waited else [])]
        problem = problem_of(judged)
        losses = len(lost) + bool(waited)
        if not problem and any(call.outcome == "ok" for call in judged):
            return MethodLint(action.name, losses, 0, "", _SENT_AGAIN)
        return MethodLint(action.name, losses, len(judged), problem)

    async def _failure(self, action: Action[Any]) -> str:
        """Call `action` without any fault; return ``""`` as soon as that succeeds."""
        if not self._load.can_draw(action):
            return "no earlier operation has supplied its arguments"
        with closing(self._connect()) as connection:
            for _ in range(_ATTEMPTS):
                reply = await self._call(connection, action)
                if reply.status == "ok":
                    return ""
        return f"the client's {action.name} fails without any fault: {reply.message}"

    async def _lose(
        self, action: Action[Any], number: int, *, closes: bool = True
    ) -> LostReply | None:
        """Call `action` and lose its reply `number`; None: it has not so many."""
        with closing(self._connect()) as connection:
            await self._call(connection, action)  # so that no reply to a login is lost
            self._cutter.arm(number, closes=closes, meanwhile=_do_nothing)
            reply = await self._call(connection, action)
            was_cut = await self._cutter.disarm()
            return LostReply(reply.status, 1, self._cutter.asked_again) if was_cut else None

    async def _call(self, connection: SystemConnection, action: Action[Any]) -> Reply:
        args = self._load.draw(action, self._random, next(_NUMBERS))
        reply = await connection.invoke(action.name, args, round(self._system.timeout_s * 1e9))
        if reply.status == "ok":
            self._load.note(Call(action.name, tuple(args), reply.value, ok=True))
        return reply

    def _connect(self) -> SystemConnection:
        return SystemConnection(self._system, self._node, lambda _began_ns: None)


async def _do_nothing() -> None:
    pass
