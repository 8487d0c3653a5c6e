"""The connection to the Docker daemon, and checks of what the world `docker` needs.

Faults are made from the host, by signals to processes in containers and rules for packets between
them. The harness must therefore run as root on the machine of the daemon. What is missing is
reported before anything is started, with a remedy.
"""

from __future__ import annotations

import os
import socket
import struct
import time
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from reprise.cluster.command_name import CALLED, IN_CONTROL_CONTAINER
from reprise.cluster.systems.missing_library import install_command
from reprise.cluster.worlds.control_container import NO_SHARING
from reprise.cluster.worlds.errors import HostUnfit, WorldUnavailable
from reprise.cluster.worlds.linux.programs import missing_programs
from reprise.cluster.worlds.platforms import require_linux

if TYPE_CHECKING:
    from docker import DockerClient
    from docker.models.containers import Container


_SOCKET = "unix:///var/run/docker.sock"
_CONNECTIONS_MAX = 32
"""Simultaneous calls: a few for each node."""

EXIT_NOTICED_S = 10.0
"""How long a busy daemon may need to notice that the process of a container has exited."""
_POLL_S = 0.05

_ELSEWHERE = (
    "the processes of Docker's containers are not visible here, as with Docker Desktop or a socket "
    "that is mounted into a container, and faults need them"
)
_RUN_THERE = "run Reprise on the machine of a Docker Engine, outside containers"


def connect() -> DockerClient:
    """Return a client for this machine's daemon. Raises WorldMissing."""
    try:
        import docker  # noqa: PLC0415 - an extra: simulation does not need it
        from docker.errors import DockerException  # noqa: PLC0415 - as above
    except ImportError:
        raise WorldUnavailable(
            "the Python package docker is missing", install_command("reprise-harness[worlds]")
        ) from None
    path = daemon_socket()
    try:
        return docker.DockerClient(base_url=f"unix://{path}", max_pool_size=_CONNECTIONS_MAX)
    except (OSError, DockerException) as error:
        raise WorldUnavailable(*_reason_and_remedy(path, error)) from None


def daemon_socket() -> str:
    """Return the path at which this machine's daemon accepts connections. Raises WorldMissing."""
    url = os.environ.get("DOCKER_HOST", _SOCKET)
    if not url.startswith("unix://"):
        raise WorldUnavailable(
            f"DOCKER_HOST is {url}, another machine's daemon; faults are made on this machine",
            "unset DOCKER_HOST",
        )
    path = url.removeprefix("unix://")
    try:
        with socket.socket(socket.AF_UNIX) as probe:
            probe.connect(path)
    except OSError as error:
        raise WorldUnavailable(*_reason_and_remedy(path, error)) from None
    return path


def require_host() -> None:
    """Raise WorldMissing unless faults can be made: that needs Linux, root and nft."""
    require_linux()
    if os.geteuid() != 0:
        raise HostUnfit(
            "only root may signal processes in Docker's containers and drop packets between them, "
            "so the rights of the group docker are not enough",
            f"sudo {CALLED} ...",
        )
    if missing_programs(["nft"]):
        raise HostUnfit("nft is missing, which cuts links", "apt-get install -y nftables")


def require_daemon_here(client: DockerClient) -> None:
    """Raise WorldMissing if the daemon is known to run in a virtual machine, or outside our
    container, or cannot see our disks.
    """
    if IN_CONTROL_CONTAINER:  # it runs where the daemon does
        if obstacle := os.environ.get(NO_SHARING):
            raise WorldUnavailable(
                "Docker's engine cannot give containers the disks that the control container "
                f"mounts ({obstacle})"
            )
        return
    with socket.socket(socket.AF_UNIX) as probe:
        probe.connect(os.environ.get("DOCKER_HOST", _SOCKET).removeprefix("unix://"))
        peer = probe.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
    # The kernel gives the id 0 to a process that our namespace does not have.
    if struct.unpack("3i", peer)[0] == 0 or "Docker Desktop" in client.info()["OperatingSystem"]:
        raise HostUnfit(_ELSEWHERE, _RUN_THERE)


def require_visible(container: Container) -> None:
    """Raise WorldMissing if a container that was started and reloaded runs, but not among our
    processes.

    A process id that does not exist here has exited only if the daemon says so too.
    """
    end_s = time.monotonic() + EXIT_NOTICED_S
    while pid := container.attrs["State"]["Pid"]:
        with suppress(OSError):
            if str(container.id) in Path(f"/proc/{pid}/cgroup").read_text():
                return
        if time.monotonic() > end_s:
            raise HostUnfit(_ELSEWHERE, _RUN_THERE)
        time.sleep(_POLL_S)
        container.reload()


def _reason_and_remedy(path: str, error: Exception) -> tuple[str, str]:
    """Return why the daemon cannot be reached at the socket `path`, and what to do."""
    if isinstance(error, PermissionError):
        return f"this user may not connect to the Docker daemon at {path}", f"sudo {CALLED} ..."
    if missing_programs(["dockerd"]) and isinstance(error, FileNotFoundError):
        return "Docker is not installed", "apt-get install -y docker.io"
    text = " ".join(str(error).split())
    return f"the Docker daemon does not answer at {path}: {text}", "systemctl start docker"
