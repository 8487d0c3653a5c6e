"""Parses the hosts of the world ``ssh`` as users write them, ``user@host:port``, and completes them
from the configuration of ssh. Pure.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any

import msgspec

_PORT = 22
_HOST = re.compile(
    r"(?:(?P<user>[^@\s]+)@)?(?P<host>\[[0-9a-fA-F:.]+\]|[^@:\[\]\s]+)(?::(?P<port>\d{1,5}))?"
)

Lookup = Callable[[str], Mapping[str, Any]]
"""Looks up a host name in the SSH configuration, as `paramiko.SSHConfig.lookup` does."""


class HostAddress(msgspec.Struct, frozen=True, kw_only=True):
    """A host, and the user to log in as."""

    written: str
    """As the user wrote it."""
    host: str
    user: str
    port: int
    keys: tuple[str, ...] = ()
    """Files of private keys from the SSH configuration; some may not exist."""
    known_hosts: tuple[str, ...] = ()
    """Files with host keys from the SSH configuration; some may not exist."""
    key_alias: str = ""
    """The name of the host in these files, if it is not its own (``HostKeyAlias``)."""
    any_key: bool = False
    """Accept unknown host keys (``StrictHostKeyChecking no``)."""
    proxy: str = ""
    """How ssh would reach the host if not directly."""

    @property
    def shown(self) -> str:
        return f"{self.user}@{self.host}:{self.port}"


class SshAccess(msgspec.Struct, frozen=True, kw_only=True):
    """How to connect to the hosts of a run: options of the command line."""

    hosts: tuple[str, ...] = ()
    """``user@host:port`` of n1, n2 ... in this order."""
    key: str = ""
    """File with a private key; ``""``: keys of ssh-agent and in ~/.ssh."""
    known_hosts: str = ""
    """File with host keys; ``""``: those of the user and the system."""
    node_port: int = 0
    """Port of the node on every host; 0: any free port."""


def parse_host(written: str, user: str, lookup: Lookup) -> HostAddress:
    """Parse `written`; missing parts come from `lookup`, or are port 22 and `user`.

    Raises ValueError with the reason.
    """
    found = _HOST.fullmatch(written)
    port = int(found["port"] or 0) if found else 0
    if found is None or port > 65535 or (found["port"] and not port):
        raise ValueError(f"{written!r} is not a host; write host, user@host or user@host:port")
    alias = found["host"].strip("[]")
    options = lookup(alias)
    return HostAddress(
        written=written,
        host=str(options.get("hostname", alias)),
        user=found["user"] or str(options.get("user", user)),
        port=port or int(options.get("port", _PORT)),
        keys=tuple(options.get("identityfile", ())),
        known_hosts=(
            *str(options.get("userknownhostsfile", "~/.ssh/known_hosts")).split(),
            *str(options.get("globalknownhostsfile", "/etc/ssh/ssh_known_hosts")).split(),
        ),
        key_alias=str(options.get("hostkeyalias", "")),
        any_key=options.get("stricthostkeychecking") in ("no", "off", "false"),
        proxy=str(options.get("proxyjump") or options.get("proxycommand") or ""),
    )


def parse_options(text: str) -> dict[str, Any]:
    """Parse what ``ssh -G`` prints: the options that ssh would use, each on a line."""
    options: dict[str, Any] = {"identityfile": []}
    for line in text.splitlines():
        name, _, value = line.partition(" ")
        if name == "identityfile":
            options[name].append(value)
        elif value != "none":
            options[name] = value
    return options
