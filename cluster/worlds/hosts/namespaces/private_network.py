"""Moves the harness into the private network namespace of a run, and serves the DNS names of
containers there.

The hosts of the world ``local`` use this, and so do Docker containers that continue an earlier run.
"""

from __future__ import annotations

import asyncio
import socket
import threading
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.worlds.hosts.namespaces.namespaces import NetworkNamespace
from reprise.cluster.worlds.images.resolver import Resolver, zone_of


def enter(hub: NetworkNamespace, undo: ExitStack) -> None:
    """Move this thread into `hub` until `undo` ends, and so the threads of `asyncio.to_thread`."""
    entered = ExitStack()
    entered.enter_context(hub.entered())
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor())
    thread = threading.get_ident()

    def leave() -> None:
        if threading.get_ident() == thread:
            entered.close()

    undo.callback(leave)


@contextmanager
def resolving(
    containers: Mapping[str, Container],
    addresses: Mapping[str, str],
    namespaces: Iterable[NetworkNamespace],
) -> Iterator[None]:
    """Answer for the names of `containers` in each of the `namespaces`, as Docker does."""
    resolver = Resolver(zone_of(containers, addresses))
    for namespace in namespaces:
        with namespace.entered():
            resolver.listen(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
    with resolver.serving():
        yield
