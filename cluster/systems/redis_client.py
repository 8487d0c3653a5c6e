"""Clients for servers that speak the Redis protocol (RESP 2).

`RespClient` needs only ``PING``, ``GET`` and ``SET``. There is one connection and no retry: a
library that sends a command again after a lost connection would falsify the history.
"""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

from reprise.cluster.systems.replies import BadReply, decoding
from reprise.cluster.systems.system import Fail, Node

_REFUSALS = re.compile(
    r"(ASK|BUSY|CLUSTERDOWN|CROSSSLOT|DENIED|EXECABORT|LOADING|MASTERDOWN|MISCONF|MOVED|NOAUTH|NOCLUSTER"
    r"|NOPERM|NOREPLICAS|NOSCRIPT|OOM|READONLY|REDIRECT|TRYAGAIN|WRONGTYPE"
    r"|ERR (unknown command|wrong number of arguments|max number of clients))\b"
)
"""How errors begin with which a server refuses a command before it carries it out."""
_NEEDS_NO_PASSWORD = re.compile("no password is set|without any password configured")
"""A password may come from a variable that the server does not read."""


class ErrorReply(RuntimeError):
    """An error after which the command may still take effect, such as a failed fsync or a timeout
    of Raft.
    """


class RespClient:
    """A connection to one server. Values are kept as JSON."""

    name_prefix = ""
    """How the names of its keys begin."""

    def __init__(
        self, node: Node, port: int = 0, *, value_bytes: int = 0, login: Mapping[str, str] = {}
    ) -> None:
        """`port` is that of the node unless given. Values are padded to `value_bytes`. `login`
        may have ``user``, ``password`` and ``database``.
        """
        self._login = login
        self._value_bytes = value_bytes
        self._address, self._port = node.address, port or node.port
        self._reader: asyncio.StreamReader
        self._writer: asyncio.StreamWriter | None = None

    async def connect(self) -> None:
        """Connect. Raises OSError."""
        self._reader, self._writer = await asyncio.open_connection(self._address, self._port)
        if "password" in self._login:
            await self._log_in(self._login.get("user", "default"), self._login["password"])
        if "database" in self._login:
            await self.ask("SELECT", self._login["database"])

    async def aclose(self) -> None:
        """Close the connection."""
        if self._writer is not None:
            self._writer.close()

    async def ready(self) -> None:
        """Raise an exception if the server does not answer ``PING`` yet."""
        await self.connect()
        await self.ask("PING")

    async def setup(self) -> None:
        """Nothing has to be created."""

    async def ask(self, *arguments: Any) -> Any:
        """Send a command and return its reply. Raises Fail for a refusal, ErrorReply for other
        errors.
        """
        assert self._writer is not None, "connect first"
        self._writer.write(_encoded(arguments))
        return await self._reply()

    async def ask_at_once(self, commands: Sequence[Sequence[Any]]) -> Any:
        """Send several commands, read all replies and return the last, or raise it as
        `ask` does.
        """
        assert self._writer is not None, "connect first"
        self._writer.write(b"".join(map(_encoded, commands)))
        replies = [await self._item() for _ in commands]
        if isinstance(replies[-1], Exception):
            raise replies[-1]
        return replies[-1]

    async def read(self, key: str) -> Any:
        """Return the value of `key`, or None."""
        with decoding(await self.ask("GET", self._prefixed(key))) as value:
            return None if value is None else json.loads(value)

    async def write(self, key: str, value: Any) -> None:
        """Set `key`."""
        await self.ask("SET", self._prefixed(key), self._stored(value))

    async def _log_in(self, user: str, password: str) -> None:
        """Name only a user other than the default: Kvrocks and Redis 5 have no users."""
        arguments = [password] if user == "default" else [user, password]
        try:
            await self.ask("AUTH", *arguments)
        except ErrorReply as error:
            if not _NEEDS_NO_PASSWORD.search(str(error)):
                raise

    def _prefixed(self, name: object) -> str:
        return f"{self.name_prefix}{name}"

    def _stored(self, value: Any) -> str:
        return json.dumps(value).ljust(self._value_bytes)

    async def _reply(self) -> Any:
        line = await self._reader.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionResetError("the server closed the connection")
        kind, rest = line[:1], line[1:-2]
        if kind == b"+":
            return rest.decode(errors="backslashreplace")
        if kind == b"-":
            text = rest.decode(errors="replace")
            raise Fail(text) if _REFUSALS.match(text) else ErrorReply(text)
        if kind not in (b":", b"$", b"*"):
            raise BadReply(line, "not a reply of the Redis protocol")
        with decoding(line):
            number = int(rest)
        if kind == b":":
            return number
        if number < 0:
            return None
        if kind == b"$":
            content = await self._reader.readexactly(number + 2)
            if not content.endswith(b"\r\n"):
                raise BadReply(line + content, "it does not end at its length")
            return content[:-2]
        items = [await self._item() for _ in range(number)]
        errors = [item for item in items if isinstance(item, Exception)]
        if errors:
            raise ErrorReply(f"a part of the transaction failed: {errors[0]}")
        return items

    async def _item(self) -> Any:
        """Return one element of an array; an error is returned, so that the array is read to its
        end.
        """
        try:
            return await self._reply()
        except (Fail, ErrorReply) as failure:
            return failure


def numbers_in(reply: Any) -> list[int]:
    """Return the numbers of an array. Call it inside `decoding`."""
    if not isinstance(reply, list):  # the bytes of a string would pass for numbers
        raise TypeError("it is no array")
    return [int(element) for element in reply]


def _encoded(arguments: Sequence[Any]) -> bytes:
    encoded = [str(word).encode() for word in arguments]
    parts = [b"$%d\r\n%s\r\n" % (len(word), word) for word in encoded]
    return b"*%d\r\n" % len(encoded) + b"".join(parts)
