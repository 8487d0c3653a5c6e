"""Builds a client for a server that speaks the protocol of Redis, but has only some of its
commands. The client gets only the methods that these commands allow; see docs/shipped-systems.md.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from typing import Any, ClassVar, Final

from reprise.cluster.systems.redis import RedisClient
from reprise.cluster.systems.redis_client import ErrorReply, RespClient, numbers_in
from reprise.cluster.systems.refused_commands import CommandRefused
from reprise.cluster.systems.replies import BadReply, decoding
from reprise.cluster.systems.system import Fail

KEY: Final = "redis_commands"
_BASIC: Final = ("PING", "GET", "SET")
_TRIALS: Final[Mapping[str, tuple[str, type]]] = {
    "SADD": ("{}-set 1", int),
    "SMEMBERS": ("{}-set", list),
    "RPUSH": ("{}-list 1", int),
    "LRANGE": ("{}-list 0 -1", list),
    "LPOP": ("{}-list", bytes),
    "INCRBY": ("{}-counter 1", int),
    "DEL": ("{}", int),
    "EVAL": ("return(1) 1 {}", int),
    "WATCH": ("{}", str),
    "MULTI": ("", str),
    "EXEC": ("", list),
}
"""Command -> the arguments with which it is tried, in this order, and the type of its reply."""
_TRIES: Final = 3
_TRIALS_S: Final = 5.0
_ERRORS: Final = (Fail, ErrorReply, BadReply, OSError, EOFError)


class _NamedCommands(RespClient):
    """A client whose methods depend on the commands that the user names. Those that `RedisClient`
    lacks begin with ``_`` here, and `redis_client_with` gives them their names.
    """

    commands: ClassVar[Collection[str]] = ()

    async def setup(self) -> None:
        """Connect, and try each command. Raises CommandRefused.

        Only a node that takes ``SET`` before and after can refuse: a replica takes no write, and a
        leader may be lost in between.
        """
        with suppress(*_ERRORS):
            async with asyncio.timeout(_TRIALS_S):
                for _ in range(_TRIES):
                    await self._write_anew()
                    if not (refusal := await self._first_refusal()):
                        return
                await self._write_anew()
                raise CommandRefused(f"{KEY}: {refusal}; remove it from this list")

    async def _write_anew(self) -> None:
        await self.aclose()  # a refusal may have ended the connection, or left a transaction open
        await self.connect()
        await self.write("trial", 1)

    async def _first_refusal(self) -> str:
        for name, (arguments, kind) in _TRIALS.items():
            if name not in self.commands:
                continue
            try:
                reply = await self.ask(name, *arguments.format(self._prefixed("trial")).split())
            except _ERRORS as error:
                return f"the server refuses {name!r} ({' '.join(str(error).split())})"
            if not isinstance(reply, kind):
                return f"the server answers {name!r} with {reply!r}, unlike Redis"
        return ""

    async def _add_to_list(self, element: int) -> None:
        await self.ask("RPUSH", self._prefixed("elements"), element)

    async def _elements_of_list(self) -> list[int]:
        with decoding(await self.ask("LRANGE", self._prefixed("elements"), 0, -1)) as elements:
            return numbers_in(elements)

    async def _watched_cas(self, key: str, old: Any, new: Any) -> None:
        await self.ask("WATCH", self._prefixed(key))
        matches = await self.read(key) == old
        await self.ask("MULTI")  # on its own: after a refusal, the write would have no condition
        writes = [("SET", self._prefixed(key), self._stored(new))] if matches else []
        # An empty transaction ends the watch too, so the server needs no UNWATCH.
        if await self.ask_at_once([*writes, ("EXEC",)]) is None or not matches:
            raise Fail("another value was found")

    async def _delete(self, key: str) -> None:
        await self.ask("DEL", self._prefixed(key))


_USES: Final[Mapping[tuple[str, ...], Mapping[str, Callable[..., Any]]]] = {
    ("RPUSH", "LRANGE"): {
        "add": vars(_NamedCommands)["_add_to_list"],
        "elements": vars(_NamedCommands)["_elements_of_list"],
    },
    ("SADD", "SMEMBERS"): {"add": RedisClient.add, "elements": RedisClient.elements},
    ("RPUSH", "LPOP"): {"enqueue": RedisClient.enqueue, "dequeue": RedisClient.dequeue},
    ("INCRBY",): {"increment": RedisClient.increment, "count": RedisClient.count},
    ("MULTI", "EXEC", "RPUSH", "LRANGE"): {"txn": RedisClient.txn},
    ("EVAL",): {"cas": RedisClient.cas},
    ("WATCH", "MULTI", "EXEC"): {"cas": vars(_NamedCommands)["_watched_cas"]},
    ("DEL",): {"delete": vars(_NamedCommands)["_delete"]},
}
"""Commands -> the methods that they make possible together. Of two ways, the later is taken."""


def redis_client_with(commands: Iterable[str]) -> type[RespClient]:
    """Return a class like `RedisClient` for a server that has only these `commands`, beside
    ``PING``, ``GET`` and ``SET``. Raises ValueError if one is unknown, or of no use without others.
    """
    given = [commands] if isinstance(commands, str) else [*commands]
    named = {word.upper() for word in given}
    possible = [use for use in _USES if named.issuperset(use)]
    for word in given:
        if word.upper() not in (*_BASIC, *_TRIALS):
            raise ValueError(
                f"{KEY}: no workload sends {word!r}; remove it; allowed: {', '.join(_TRIALS)}"
            )
    for word in given:
        if not any(word.upper() in use for use in (_BASIC, *possible)):
            uses = [use for use in _USES if word.upper() in use]
            ways = dict.fromkeys(
                tuple(command for command in use if command not in named) for use in uses
            )
            fewest = [" and ".join(way) for way in ways if not any({*x} < {*way} for x in ways)]
            raise ValueError(
                f"{KEY}: {word!r} needs further commands; add {', or '.join(fewest)}, or remove it"
            )
    methods = {name: method for use in possible for name, method in _USES[use].items()}
    return type("Client", (_NamedCommands,), {"commands": named, **methods})
