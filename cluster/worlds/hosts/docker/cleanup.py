"""Labels the Docker containers and networks of a run, and removes those that a killed Reprise
process (a *harness*) has left behind.

Others are never touched. Everything that a run creates has a label that identifies its harness:
boot id of the machine, process namespace, process id, and start time of the process, because ids
are reused. Whether a harness in another namespace is dead cannot be seen, so what it created is
left alone.
"""

from __future__ import annotations

import os
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from reprise.cluster.worlds.linux.cleanup import start_ticks

if TYPE_CHECKING:
    from docker import DockerClient
    from docker.models.containers import Container
    from docker.models.networks import Network


_TRIES = 5
_RETRY_S = 0.1
_REMOVAL_S = 5

HARNESS = "reprise.harness"
RUN = "reprise.run"


def labels(run: str) -> dict[str, str]:
    """Return the labels for what this harness creates in the run `run`."""
    return {HARNESS: this_harness(), RUN: run}


def this_harness() -> str:
    """Return the label value that identifies this process."""
    return f"{_boot()} {_namespace()} {os.getpid()} {start_ticks(os.getpid())}"


def is_dead(harness: str) -> bool:
    """Return whether the harness named by a label has certainly exited."""
    boot, namespace, pid, started = harness.split(" ")
    if boot != _boot():
        return True
    return namespace == _namespace() and start_ticks(int(pid)) != int(started)


def remove_leftovers(client: DockerClient) -> list[str]:
    """Remove the containers and networks of dead harnesses; return their names."""
    found = [
        *client.containers.list(all=True, filters={"label": HARNESS}, sparse=True),
        *client.networks.list(filters={"label": HARNESS}),
    ]
    labelled = [item.attrs["Labels"] for item in found]
    runs = {label[RUN] for label in labelled if is_dead(label[HARNESS])}
    return [name for run in sorted(runs) for name in remove_run(client, run)]


def remove_run(client: DockerClient, run: str) -> list[str]:
    """Remove the containers and networks of `run`, running or not; return their names."""
    labelled: dict[str, str | list[str] | bool] = {"label": f"{RUN}={run}"}
    containers = client.containers.list(all=True, filters=labelled, sparse=True)
    with ThreadPoolExecutor(max_workers=max(1, len(containers))) as pool:
        list(pool.map(_remove_container, containers))
    networks = [net for net in client.networks.list(filters=labelled) if _remove_network(net)]
    names = [str(container.attrs["Names"][0]).removeprefix("/") for container in containers]
    return [*names, *(str(network.name) for network in networks)]


def _remove_network(network: Network) -> bool:
    """Remove a network; return whether that succeeded.

    For a while, or until its restart, the daemon may still count endpoints of removed containers
    and keep the network. It is unused, and the next start tries again.
    """
    from docker.errors import APIError, NotFound  # noqa: PLC0415 - an extra

    for _ in range(_TRIES):
        try:
            network.remove()
        except NotFound:
            return False
        except APIError as error:
            if "has active endpoints" not in str(error.explanation):
                raise
            time.sleep(_RETRY_S)
        else:
            return True
    return False


def _remove_container(container: Container) -> None:
    from docker.errors import APIError, NotFound  # noqa: PLC0415 - an extra

    try:
        container.remove(force=True, v=True)
    except NotFound:
        return
    except APIError as error:
        if "already in progress" not in str(error.explanation):
            raise
        _await_removal(container)


def _await_removal(container: Container) -> None:
    """Wait for another process or thread that removes `container`: it may hold the network."""
    with suppress(OSError):  # it is gone, or stays for the next run
        container.wait(condition="removed", timeout=_REMOVAL_S)


def _boot() -> str:
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def _namespace() -> str:
    return str(Path("/proc/self/ns/pid").readlink())
