"""Timeouts for calls to the Docker daemon, which may stall on an overloaded machine. A long wait is
named for the user.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager

from reprise.cluster.long_waits import named_wait
from reprise.cluster.systems.compose.engine import IMAGE_S
from reprise.cluster.worlds.errors import WorldFailed

DAEMON_S = 60
"""The library has this limit for most of its calls, but none for waits, streams and images."""


@contextmanager
def waiting_for_docker(task: str) -> Iterator[None]:
    """Name a `task` such as ``start db`` if it takes long. Raises WorldFailed after a timeout."""
    import requests  # noqa: PLC0415 - it comes with the extra docker

    try:
        with named_wait(f"Docker to {task}"):
            yield
    except (TimeoutError, requests.Timeout, requests.ConnectionError):
        raise WorldFailed(
            f"Docker did not {task} in time; see whether `docker info` works, or use fewer --jobs"
        ) from None


def await_image(task: str, call: Callable[[], object]) -> None:
    """Make a call that builds, pulls or imports an image. Raises its errors, and WorldFailed."""
    outcome: Future[object] = Future()

    def work() -> None:
        try:
            outcome.set_result(call())
        except Exception as error:  # noqa: BLE001 - `result` raises it
            outcome.set_exception(error)

    threading.Thread(target=work, daemon=True).start()
    with waiting_for_docker(task):
        outcome.result(IMAGE_S)
