"""Finds the user, password and database with which a client can log in to a database container of a
compose file. It looks at the container's variables, its command and the files mounted into it.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable
from functools import partial
from pathlib import Path, PurePosixPath

from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.systems.compose.surroundings import text_of
from reprise.cluster.systems.protocols import PROTOCOLS
from reprise.cluster.systems.protocols.protocol import LOGIN
from reprise.cluster.systems.protocols.server import ServerSettings


def server_of(container: Container) -> ServerSettings:
    """Return what a protocol needs to know of a container."""
    writable = [mount.target for mount in container.mounts if not mount.read_only]
    return ServerSettings(
        container.command,
        container.environment,
        container.image,
        folders=(container.folder, *writable),
        read=partial(_text_at, container),
        image_command=container.image_command,
    )


def login_of(container: Container, protocol: str) -> dict[str, str]:
    """Return the user, password and database, as far as they are known. ``x-reprise`` wins."""
    found = PROTOCOLS[protocol].login_of(server_of(container)) if protocol in PROTOCOLS else {}
    found |= {key: container.settings[key] for key in LOGIN if key in container.settings}
    return {key: value for key, value in found.items() if value}


def password_files(containers: Iterable[Container]) -> list[Path]:
    """Return the files of the host that variables such as ``DB_PASSWORD_FILE`` name."""
    sources = [
        _source_of(container, path)
        for container in containers
        for name, path in container.environment.items()
        if name.endswith(("PASSWORD_FILE", "PASS_FILE", "TOKEN_FILE"))
    ]
    return sorted({source for source in sources if isinstance(source, Path) and text_of(source)})


def _text_at(container: Container, path: str) -> str | None:
    source = _source_of(container, path)
    return (text_of(source) or None) if isinstance(source, Path) else source


def _source_of(container: Container, path: str) -> Path | str | None:
    """Return the file of the host or the text that is mounted at `path`; None if neither is."""
    inner_path = PurePosixPath(posixpath.normpath(posixpath.join(container.folder, path)))
    for mount in reversed(container.mounts):
        if inner_path.is_relative_to(mount.target):
            if mount.kind == "bind":
                return Path(mount.source, inner_path.relative_to(mount.target))
            return mount.source if mount.kind == "text" else None
    return None
