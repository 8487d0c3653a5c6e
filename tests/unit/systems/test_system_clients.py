"""Clients of systems that ship: which outcomes are definite."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from reprise.cluster.systems.mariadb import outcome
from reprise.cluster.systems.redis_sentinel import ConfirmedClient
from reprise.cluster.systems.system import Fail, Node


class Written:
    """The end of a connection that nobody reads."""

    def write(self, data: bytes) -> None:
        pass


def write_with(wait: bytes) -> None:
    """Write to a primary that answers ``WAIT`` so."""

    async def main() -> None:
        place = {"address": "", "port": 0, "data": Path(), "folder": Path()}
        client = ConfirmedClient(Node("n1", number=1, runs=lambda _: None, **place), replicas=1)
        client._reader, client._writer = asyncio.StreamReader(), Written()
        client._reader.feed_data(b"+OK\r\n:0\r\n%s\r\n" % wait)
        await client.write("k", 1)

    asyncio.run(main())


def test_a_write_that_no_replica_has_is_not_acknowledged() -> None:
    """It may survive a failover or not, so the outcome is unknown."""
    write_with(wait=b":1")
    with pytest.raises(TimeoutError, match="too few replicas"):
        write_with(wait=b":0")
    with pytest.raises(ConnectionError, match="no primary any more: ERR"):
        write_with(wait=b"-ERR WAIT cannot be used with replica instances")


@pytest.mark.parametrize(("code", "definite"), [(1213, True), (1020, True), (2013, False)])
def test_mariadb_tells_a_conflict_from_a_lost_connection(code: int, definite: bool) -> None:
    """After a conflict the statement has changed nothing; after a lost connection the outcome is
    unknown.
    """
    assert isinstance(outcome(RuntimeError(code, "text")), Fail) is definite
