"""Runs a short command in a temporary Docker container, and returns what it prints."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.docker.cleanup import labels

if TYPE_CHECKING:
    from docker import DockerClient

_TIMEOUT_S = 30


def output_of(client: DockerClient, image: str, run: str, *, stderr: bool, **options: Any) -> str:
    """Return the output of a container of `run` with these options, and without a network.

    Raises WorldFailed if the command does not start, fails or does not end.
    """
    from docker.errors import DockerException  # noqa: PLC0415 - an extra
    from docker.types import LogConfig  # noqa: PLC0415 - an extra

    readable = LogConfig(type="json-file")  # the daemon's default driver may keep nothing
    try:
        container = client.containers.create(
            image, labels=labels(run), network_mode="none", log_config=readable, **options
        )
        try:
            container.start()
            code = container.wait(timeout=_TIMEOUT_S)["StatusCode"]
            output: str = container.logs(stderr=stderr or code != 0).decode(errors="replace")
        finally:
            with suppress(DockerException):  # the end of the run has removed it
                container.remove(force=True, v=True)
    except (DockerException, OSError) as error:
        raise WorldFailed(str(error)) from None
    if code != 0:
        raise WorldFailed(f"exit code {code}: {output.strip()}")
    return output
