"""The built-in client, ready check and login for a server that speaks the protocol of Redis or
Valkey, and for which a TOML or compose file names that `Protocol`.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import aclosing
from dataclasses import dataclass, replace
from typing import Final

from reprise.cluster.systems import redis
from reprise.cluster.systems.protocols.ports import PortSettings, port_in
from reprise.cluster.systems.protocols.protocol import ConnectsLater, Protocol
from reprise.cluster.systems.protocols.server import ServerSettings, split
from reprise.cluster.systems.redis_client import RespClient
from reprise.cluster.systems.redis_commands import KEY, redis_client_with
from reprise.cluster.systems.system import Node
from reprise.cluster.weakness import Weakness

_PROGRAM: Final = r"(?<![\w-])(redis|valkey)-server\b"
_FLAGS: Final = ("REDIS_ARGS", "REDIS_EXTRA_FLAGS", "VALKEY_EXTRA_FLAGS")
_REPAIR: Final = f"""
[ -e "$1/appendonlydir/appendonly.aof.manifest" ] || exit 0
sh -c '{redis.REPAIR}' "$(command -v valkey-check-aof || echo redis-check-aof)" "$1"
"""


@dataclass(frozen=True)
class RedisProtocol(ConnectsLater):
    """Another program than Redis or Valkey needs only ``PING``, ``GET`` and ``SET``."""

    shipped = redis.Redis
    signs = rf"{_PROGRAM}|/scripts/(redis|valkey)/|\b(REDIS|VALKEY)_VERSION\b|\bredis/redis-stack"
    port_settings = PortSettings(
        _PROGRAM, ("--port",), (), ("REDIS_PORT_NUMBER", "VALKEY_PORT_NUMBER")
    )

    named_client: type[RespClient] | None = None
    """The client for the commands that the file names, if it names any."""

    @classmethod
    def login_of(cls, server: ServerSettings) -> dict[str, str]:
        of_bitnami = server.variable("REDIS_PASSWORD", "VALKEY_PASSWORD")
        stated = _setting(server, "requirepass")
        if stated and _starts_plainly(server):
            return {"password": stated}
        # An entrypoint may fill the variable into a template of the configuration.
        return {"password": server.option("--requirepass") or of_bitnami or stated}

    @classmethod
    def port_of(cls, server: ServerSettings) -> int:
        return port_in(_setting(server, "port")) or super().port_of(server)

    @property
    def is_original(self) -> bool:
        """Some images of Redis 8 have no telling variable, and a file may give only options."""
        server = self.server
        is_usual = _starts_plainly(server) and re.search(_PROGRAM, " ".join(server.image_command))
        return super().is_original or bool(is_usual)

    def unconnected(self, node: Node) -> RespClient:
        kind = self.named_client or (redis.RedisClient if self.is_original else RespClient)
        client = kind(node, value_bytes=self.value_bytes, login=self.login_at(node))
        client.name_prefix = self.prefix
        return client

    async def setup(self, nodes: Sequence[Node]) -> None:
        """Try the named commands at every node, since only one may take writes."""
        for node in nodes:
            await self.create(node)

    async def term(self, node: Node) -> int:
        """A primary that was replaced has lost its replicas."""
        async with aclosing(await self.client(node)) as client:
            role = await client.ask("ROLE")
        return 1 + len(role[2]) if role[0] == b"master" else 0

    def repair(self, node: Node) -> None:
        """Cut the log at its first bad byte."""
        self._repair_folders(node, _REPAIR, _setting(self.server, "dir"), "/data", "/bitnami")

    def warning(self) -> str:
        if not self.is_original or self._effective("appendonly") != "no":
            return ""
        advice = self._advice("--appendonly yes --appendfsync always")
        return f"the log of Redis is off, so a crash loses all since the last snapshot; {advice}"

    def weaknesses(self) -> Sequence[Weakness]:
        usual = super().weaknesses()
        if warning := self.warning():
            return (Weakness(r"; after: .*a (kill|power loss|clean stop)", warning), *usual)
        if self._effective("appendfsync") in ("everysec", "no"):
            advice = self._advice("--appendfsync always")
            words = f"Redis answers before it has synced its log; {advice}"
            return (Weakness(r"; after: .*a power loss", words), *usual)
        return usual

    def _advice(self, flags: str) -> str:
        if not self.server.is_bitnami:
            return f"add `{flags}` to its command"
        program = "VALKEY" if "valkey" in " ".join(self.server.command) else "REDIS"
        return f"add `{program}_EXTRA_FLAGS: {flags}` to its environment"

    def _effective(self, name: str) -> str:
        """Return a setting or its default; ``""`` if a script or a file may set it unseen."""
        server = self.server
        if stated := _setting(server, name):
            return stated.lower()
        if server.is_bitnami:
            has_log = server.variable("REDIS_AOF_ENABLED", "VALKEY_AOF_ENABLED")
            return has_log if name == "appendonly" else ""
        defaults = {"appendonly": "no", "appendfsync": "everysec"}
        return defaults[name] if _shows_all_settings(server) else ""


def with_commands(protocol: Protocol | None, commands: Sequence[str]) -> Protocol | None:
    """Return `protocol` for a server with these further `commands`. Raises ValueError."""
    if not commands:
        return protocol
    if not isinstance(protocol, RedisProtocol):
        raise ValueError(f"{KEY}: this key needs the protocol redis; remove it")  # noqa: TRY004 - the user's mistake
    kind = redis_client_with(commands)
    if protocol.is_original:  # it keeps its maintenance
        kind = type("Client", (kind,), {"rewrite_log": redis.RedisClient.rewrite_log})
    return replace(protocol, named_client=kind)


def _arguments(server: ServerSettings) -> list[str] | None:
    """Return the arguments of the server; None if a script starts it."""
    words = server.words
    for at in reversed(range(len(words))):
        if re.search(f"{_PROGRAM}$", words[at]):
            return words[at + 1 :]
    # The official entrypoint puts the program before options and a configuration file.
    return words[1:] if words[1:] and re.fullmatch(r"--.+|.*\.conf", words[1]) else None


def _starts_plainly(server: ServerSettings) -> bool:
    """Return whether no script but the official entrypoint runs, so no variable is a setting."""
    is_known = re.search(rf"^docker-entrypoint\.sh$|{_PROGRAM}$", "".join(server.command[:1]))
    return bool(is_known) and server.words == [*server.command] and _arguments(server) is not None


def _configuration(server: ServerSettings) -> str | None:
    """Return the text of the configuration file: empty without one, None if it is not known."""
    arguments = _arguments(server)
    if arguments is None:
        return None
    return server.read(arguments[0]) if arguments and not arguments[0].startswith("--") else ""


def _shows_all_settings(server: ServerSettings) -> bool:
    if _configuration(server) is None or _setting(server, "include"):
        return False
    return not any("$" in word for word in _arguments(server) or ())


def _setting(server: ServerSettings, name: str) -> str:
    """Return what the command, a variable with flags or the configuration file states."""
    flags = ServerSettings([] if _starts_plainly(server) else split(server.variable(*_FLAGS)))
    lines = re.findall(rf"(?im)^[ \t]*{name}[ \t]+(\S.*)", _configuration(server) or "")
    in_file = split(lines[-1])[0] if lines else ""
    return server.option(f"--{name}") or flags.option(f"--{name}") or in_file
