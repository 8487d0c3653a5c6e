"""Guesses which program a container of a compose file runs, and whether that is a database with a
known protocol. So like containers can be grouped, and errors can suggest a protocol. Pure.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from reprise.cluster.systems.compose.deployment import BUILT, Container
from reprise.cluster.systems.protocols import PROTOCOLS

_SHELLS: Final = frozenset({"sh", "ash", "bash", "dash"})
_LAUNCHERS: Final = _SHELLS | {"exec", "env", "tini", "dumb-init", "python", "node", "java", "ruby"}
"""The program is named after these and their options."""
_SETTING: Final = re.compile(r".*[=$].*|.*:(//.*|\d+)|.*\.(conf|cfg|cnf|ini|json|toml|ya?ml)")
_SCRIPT: Final = re.compile(r".*\.(php|py|[cm]?js|ts|rb|pl|jar|dll)")
_NOT_CODE: Final = re.compile(
    r"/(etc|run|tmp|var/lib)/.*|.*\.(crt|env|key|pem|properties|txt|xml)"
    r"|.*[/_.-](\w*data(dir|log)?|db|state|storage|wal|logs?|cache|uploads|conf|configs?|certs?)"
    r"([_.-]?\d+)?"
)
"""Paths in a container at which each replica may have its own data or settings."""

_SERVERS: Final = {
    "postgresql": "postgres postgresql postgis pgvector timescaledb patroni spilo",
    "mariadb": "mariadb mariadbd",
    "mysql": "mysql mysqld mariadb mariadbd",
    "mongodb": "mongo mongod mongodb",
    "redis": "redis valkey keydb dragonfly kvrocks",
    "rabbitmq": "rabbitmq",
    "nats": "nats",
    "etcd": "etcd",
    "zookeeper": "zookeeper zkserver",
}
"""Protocol -> words in the names of its servers. Of several in a compose project, the first is more
likely to hold its data.
"""
_TOOLS: Final = frozenset(
    {"admin", "backup", "cli", "commander", "exporter", "express", "insight", "ui", "meta"}
    | {"haproxy", "pgbouncer", "proxy", "sentinel", "init", "setup", "migrate"}
)
"""Words in the names of programs that are named after the database which they use."""


class _Signs(NamedTuple):
    """Where a container shows a protocol, the most telling place first."""

    in_program: bool
    in_image: bool
    in_ports: bool
    in_name: bool


def program_of(container: Container) -> tuple[str, ...]:
    """Return the words of the command up to its first option, without what differs between the
    members of a cluster: numbers, addresses and files with settings.
    """
    words, found = _without_shell(container.command), []
    is_launching = False
    for word in words:
        name = re.sub(r"\d[\d.]*", "", posixpath.basename(word))
        if word == "--" or name in _LAUNCHERS:
            is_launching = True
        elif word.startswith("-"):
            if not is_launching:
                break
        elif not _SETTING.fullmatch(word):
            is_launching = False
            found.append(name)
    # Redis and its Sentinel are one file.
    return (*found, "sentinel") if "--sentinel" in words else tuple(found)


def code_of(container: Container) -> tuple[str, ...]:
    """Return what tells two applications with one image and one `program_of` apart: their scripts,
    their working folder, and what they mount from the host besides data and settings.
    """
    if is_database(container):
        return ()
    scripts = filter(_SCRIPT.fullmatch, _without_shell(container.command))
    mounted = [
        mount.source
        for mount in container.mounts
        if mount.kind == "bind" and _may_be_code(mount.target)
    ]
    return (*scripts, *filter(_may_be_code, [container.folder]), *mounted)


def _may_be_code(path: str) -> bool:
    return not (_NOT_CODE.fullmatch(path) or _SETTING.fullmatch(path))


def _without_shell(command: Sequence[str]) -> Sequence[str]:
    """Return `command` with the last command of a script in place of ``sh -c SCRIPT``."""
    for at, (shell, flags) in enumerate(pairwise(command[:-1])):
        if posixpath.basename(shell) in _SHELLS and re.fullmatch(r"-[a-z]*c[a-z]*", flags):
            script = command[at + 2].replace("\\\n", " ").strip("; \n")
            return [*command[:at], *re.split(r"&&|[;\n]", script)[-1].split()]
    return command


def likely_protocol(container: Container) -> str:
    """Return the protocol of a container that looks like a database; otherwise ``""``."""
    signs = _signs(container)
    return max(signs, key=signs.__getitem__, default="")


def is_database(container: Container) -> bool:
    """Return whether more than its name shows that a container is a database."""
    signs = _signs(container).values()
    return "protocol" in container.settings or any(
        sign.in_program or sign.in_image or sign.in_ports for sign in signs
    )


def likely_database(containers: Mapping[str, Container]) -> str:
    """Return the node that most likely holds a compose project's data; ``""`` if none does."""

    def rank(node: str) -> tuple[bool, int]:
        protocol = likely_protocol(containers[node])
        signs = _signs(containers[node])[protocol]
        is_doubtful = not (signs.in_program or signs.in_image or (signs.in_ports and signs.in_name))
        return is_doubtful, [*_SERVERS].index(protocol)

    databases = [node for node, container in containers.items() if likely_protocol(container)]
    return min(databases, key=rank, default="")


def _signs(container: Container) -> dict[str, _Signs]:
    program = _words(" ".join(program_of(container)))
    image = _words(re.split("[:@]", posixpath.basename(container.image))[0])
    if container.image.startswith(BUILT):  # it is named after the service
        image = set()
    name = _words(container.service)
    # An entrypoint may well be called init.
    if container.is_job or _TOOLS & (image | (program - {"init", "setup"})):
        return {}
    found = {}
    for protocol in _SERVERS:
        servers = {*_SERVERS[protocol].split()}
        if name & _TOOLS and not servers & program:
            continue
        found[protocol] = _Signs(
            in_program=bool(servers & program),
            in_image=bool(servers & image),
            in_ports=PROTOCOLS[protocol].shipped.port in container.ports,
            in_name=bool(servers & name),
        )
    return {protocol: signs for protocol, signs in found.items() if any(signs)}


def _words(text: str) -> set[str]:
    return {*re.findall("[a-z]+", text.lower())}
