"""The data types for a parsed compose file. A `Deployment` has one `Container` for each node, with
the settings of its image merged in.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal

import msgspec

from reprise.cluster.masking.mask import Secrets
from reprise.cluster.systems.compose.restarts import RestartPolicy

BUILT = "built for "
"""How the name begins of an image that the file builds."""
Condition = Literal["service_started", "service_healthy", "service_completed_successfully"]
Templates = dict[str, dict[str, list[str]]]
"""Folder of test commands -> command -> the nodes that have it."""


class Mount(msgspec.Struct, frozen=True, kw_only=True):
    """A volume, a copy of something on the host, a file with a given text, or a tmpfs."""

    kind: Literal["volume", "bind", "text", "tmpfs"]
    target: str
    source: str = ""
    """The name of the volume (``""``: it has none), the path on the host, or the text."""
    read_only: bool = False
    begins_empty: bool = False
    """Whether a volume does not get the image's content."""
    kept_by: tuple[str, str] | None = None
    """If it is shared and on the disk of another mount: the node and the target of that."""


class Health(msgspec.Struct, frozen=True, kw_only=True):
    """A command that succeeds in a healthy container."""

    command: tuple[str, ...]
    interval_s: float
    timeout_s: float


class Container(msgspec.Struct, frozen=True, kw_only=True):
    """How one node runs."""

    image: str
    """The name of the image, for messages."""
    image_id: str
    command: tuple[str, ...]
    """With the entrypoint."""
    image_command: tuple[str, ...] = ()
    """What the image runs if the file gives no command."""
    environment: dict[str, str] = {}
    """If HOME is missing, it is that of the user."""
    user: str = ""
    """``user`` or ``user:group``, as names of the image or numbers; ``""``: root."""
    further_groups: tuple[str, ...] = ()
    folder: str = "/"
    names: tuple[str, ...]
    """All by which others find it, its host name first."""
    generated_names: tuple[str, ...] = ()
    """What the versions of Compose call its container. Only the resolver knows these: they follow
    from the name of a folder, and a copy of the project must give its nodes the same files.
    """
    address: str = ""
    """``""``: the world chooses one."""
    gateway: str = ""
    """With an `address`: where clients are, and the length of the subnet, as in ``10.5.0.1/16``."""
    network_of: str = ""
    """The node whose address and ports it shares; ``""``: it has its own."""
    extra_hosts: dict[str, str] = {}
    """Name -> address."""
    mounts: tuple[Mount, ...] = ()
    """Outer ones first."""
    read_only: bool = False
    stop_signal: int = 15
    health: Health | None = None
    service: str = ""
    """The name of its service in the file."""
    ports: tuple[int, ...] = ()
    """The TCP ports that the file or the image declares."""
    depends_on: dict[str, Condition] = {}
    restarts: RestartPolicy | None = None
    is_job: bool = False
    """Whether it is known to end. It must do so before the load begins."""
    settings: dict[str, Any] = {}
    """Its ``x-reprise``."""


class ExternalValue(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A variable or a secret from outside the compose file; without a file, a variable that is
    filled in from the shell or from ``.env``.
    """

    name: str
    env_file: str = ""
    secret_file: str = ""
    value: str
    is_stored: bool = False
    """If not, the record of a run has a hash in place of the value."""

    @property
    def label(self) -> str:
        """Its name in messages."""
        if self.secret_file:
            return f"the secret {self.name} ({self.secret_file})"
        return f"${self.name} of {self.env_file}" if self.env_file else f"${self.name}"


class Deployment(msgspec.Struct, frozen=True, kw_only=True):
    """A whole compose file."""

    containers: dict[str, Container]
    """By the names of the nodes; each comes after those on which it depends."""
    settings: dict[str, Any] = {}
    """The ``x-reprise`` at the top."""
    notes: tuple[str, ...] = ()
    """What is not honoured, in sentences."""
    templates: Templates | None = None
    """None until the images have been searched for them."""
    variables: dict[str, str | None] = {}
    """Those that the file names, as this process has them; and the name of the project."""
    files: tuple[str, ...] = ()
    """The compose file, and the user's files that it needs."""
    private_files: tuple[str, ...] = ()
    """Those of them that a run must not copy."""
    taken: tuple[ExternalValue, ...] = ()
    secrets: Secrets = Secrets()

    def host_paths(self) -> list[str]:
        """Return the files and folders of which nodes get a copy."""
        mounts = (mount for container in self.containers.values() for mount in container.mounts)
        return sorted({mount.source for mount in mounts if mount.kind == "bind"})


def deployment_in(system: object) -> Deployment | None:
    """Return the deployment of a system or of its class; None unless it is a compose file."""
    found = getattr(system, "deployment", None)
    return found if isinstance(found, Deployment) else None


def containers_of(system: object) -> Mapping[str, Container]:
    """Return the containers of a system or of its class; none unless it is a compose file."""
    deployment = deployment_in(system)
    return deployment.containers if deployment else {}


def secrets_of(system: object) -> Secrets:
    """Return the secrets of a system or of its class; none unless it is a compose file."""
    deployment = deployment_in(system)
    return deployment.secrets if deployment else Secrets()


def gateway_of(containers: Mapping[str, Container]) -> str:
    """Return the `Container.gateway` of a run; ``""``: the world chooses the subnet."""
    return next((container.gateway for container in containers.values() if container.gateway), "")


def placed(chosen: Mapping[str, str], containers: Mapping[str, Container]) -> dict[str, str]:
    """Return the address of each node: as the file says, else as the world has `chosen`."""
    found = dict(chosen)
    for node, container in containers.items():
        found[node] = (
            found[container.network_of]
            if container.network_of
            else container.address or found[node]
        )
    return found


def hosts_file(node: str, containers: Mapping[str, Container], addresses: Mapping[str, str]) -> str:
    """Return the /etc/hosts of a node."""
    lines = ["127.0.0.1 localhost"]
    lines += [f"{address} {name}" for name, address in containers[node].extra_hosts.items()]
    for name in dict.fromkeys([node, *containers]):  # others may have the same host name
        lines.append(" ".join([addresses[name], *containers[name].names]))
    return "\n".join([*lines, ""])
