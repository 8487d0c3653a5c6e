"""Power losses of other systems tear, as the seed of the run decides."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

import pytest

from reprise.cluster.worlds.hosts.namespaces.hosts import IsolatedHosts
from reprise.cluster.worlds.world import DiskFault

pytestmark = [pytest.mark.real, pytest.mark.slow]

SYNCED = b"synced"
APPENDED = bytes(range(1, 251)) * 80
LOSSES = 16


async def tails(folder: Path, **options) -> list[bytes]:
    """What each of several power losses leaves of an append that was not synced."""
    hosts = IsolatedHosts(["n1"], folder, **options)
    await hosts.open()
    try:
        host, left = hosts.hosts["n1"], []
        for _ in range(LOSSES):
            (host.data / "log").write_bytes(SYNCED)
            await host.settle()
            with (host.data / "log").open("ab") as log:
                log.write(APPENDED)
            await host.lose_power()
            content = (host.data / "log").read_bytes()
            assert content.startswith(SYNCED)
            left.append(content.removeprefix(SYNCED))
        return left
    finally:
        hosts.close()


@pytest.fixture(autouse=True)
def _needs(require) -> None:
    require("namespaces", "makes the network of the hosts")
    require("fuse", "mounts their disks")


@pytest.mark.parametrize("rule", ["ext4", "posix"])
def test_an_append_is_lost_or_cut_short_but_has_no_gap(tmp_path: Path, rule: str) -> None:
    """Both happen, under either rule for names, on a disk without zeros."""
    left = asyncio.run(tails(tmp_path, seed=0, name_rule=rule, zeros=False))

    assert all(APPENDED.startswith(tail) for tail in left)
    assert b"" in left
    assert any(0 < len(tail) < len(APPENDED) for tail in left)


def test_by_default_an_append_can_also_leave_zeros(tmp_path: Path) -> None:
    """The file has its new length then."""
    assert bytes(len(APPENDED)) in asyncio.run(tails(tmp_path, seed=0))


@pytest.mark.long("disks")
def test_the_seed_decides_how_a_power_loss_tears(tmp_path: Path) -> None:
    """A repeat tears alike, another seed otherwise, and hosts without a seed do not tear."""
    first, again, other, none = (
        asyncio.run(tails(tmp_path / str(number), seed=seed))
        for number, seed in enumerate([1, 1, 2, None])
    )

    assert first == again != other
    assert set(none) == {b""}


def test_a_power_loss_in_a_slow_sync_takes_what_was_being_synced(tmp_path: Path) -> None:
    """The kill waits for the sync, which must not store anything meanwhile."""

    async def left() -> bytes:
        hosts = IsolatedHosts(["n1"], tmp_path)
        await hosts.open()
        try:
            host = hosts.hosts["n1"]
            (host.data / "log").write_bytes(SYNCED)
            await host.settle()
            await host.disk_fault(DiskFault(kind="slow", extra_ns=8 * 10**9))
            write = (
                "import os; log = os.open('log', os.O_WRONLY | os.O_APPEND); os.write(log, b'x')"
            )
            host.start(
                [sys.executable, "-Suc", f"{write}; print('written'); os.fsync(log)"],
                ended=lambda *_: None,
            )
            while b"written" not in host.log.read_bytes():  # noqa: ASYNC110 - another process writes it
                await asyncio.sleep(0.01)
            await asyncio.sleep(0.1)  # a sync that has not begun stores nothing either
            await host.lose_power()
            return (host.data / "log").read_bytes()
        finally:
            hosts.close()

    assert asyncio.run(left()) == SYNCED
