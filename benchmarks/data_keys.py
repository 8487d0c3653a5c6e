"""What data keys cost: puts per second and latency of a three-node cluster with and without
encryption, and the pause that clients see when keys change.

Both clusters are up at the same time and take turns, so that they meet the same machine; figures
are medians of the rounds. The pause is the longest time without a completed put in the second after
a change, with one client that repeats refused puts at once; beside it stands the same without a
change.

    python benchmarks/data_keys.py [--json] [--rounds N] [--seconds S]
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import platform
import statistics
import sys
import tempfile
import time
from base64 import b64encode
from itertools import pairwise
from pathlib import Path
from typing import Any

from cluster.reference.client import NodeConnection
from cluster.reference.node.config import NodeConfig
from cluster.requests import Reply, Request
from cluster.worlds.local.world import LocalOptions, LocalWorld
from harness.run_keys import KEK, wrapped_data_key

IN_FLIGHT = (1, 32)
VALUE = "x" * 100
KEYS = 1000
SECOND_NS = 1_000_000_000
PAUSE_S = 1.0
"""How long the pause after a change is looked for."""


class Cluster:
    """Three nodes, and one client at their leader."""

    def __init__(self, folder: Path, *, encryption: bool) -> None:
        self.world = LocalWorld(
            ("n1", "n2", "n3"),
            directory=folder,
            config=NodeConfig(name="", peers=(), encryption=encryption),
            options=LocalOptions(undo_log=False, kek=KEK if encryption else b""),
        )
        self._line: NodeConnection | None = None
        self._sequence = 0

    async def ask(self, kind: str, **body: Any) -> Reply:
        """Ask the leader once."""
        while self._line is None:
            for node in self.world.nodes:
                line = self.world.connect(node)
                reply = await line.call(Request("status", {}), SECOND_NS)
                if reply.status == "ok" and reply.value["role"] == "leader":
                    self._line = line
                    break
                line.close()
            await asyncio.sleep(0.05)
        reply = await self._line.call(Request(kind, body), 10 * SECOND_NS)
        if reply.code == "NotLeader":
            self._line.close()
            self._line = None
        return reply

    async def until_done(self, kind: str, **body: Any) -> None:
        """Repeat a request until it succeeds."""
        while (reply := await self.ask(kind, **body)).status != "ok":
            if reply.code == "InvalidArgument":
                raise RuntimeError(f"{kind} ended {reply}")

    async def put(self, worker: int = 0) -> None:
        """Put once; returns when it is applied."""
        self._sequence += 1
        body = {"client": f"c{worker}", "sequence": self._sequence, "op": "put"}
        await self.until_done("kv", **body, key=f"k{self._sequence % KEYS}", value=VALUE)

    async def bootstrap(self) -> None:
        """Create the first data keys."""
        await self.until_done(
            "admin.BootstrapEncryption",
            storage_dek_id=1,
            wrapped_storage_dek=_wrapped(1),
            raft_dek_id=2,
            wrapped_raft_dek=_wrapped(2),
        )

    async def rotate(self, purpose: str, key_id: int) -> None:
        """Create the next data key for a purpose."""
        await self.until_done(
            "admin.RotateDEK",
            purpose=purpose,
            new_dek_id=key_id,
            wrapped_new_dek=_wrapped(key_id),
        )

    async def down(self) -> None:
        """Stop."""
        if self._line is not None:
            self._line.close()
        await self.world.down()


def _wrapped(key_id: int) -> str:
    return b64encode(wrapped_data_key(key_id)).decode()


async def load(cluster: Cluster, in_flight: int, seconds: float) -> tuple[float, float]:
    """Return puts per second and their median latency in milliseconds."""
    latencies: list[float] = []
    began_s = time.perf_counter()

    async def one_after_the_other(worker: int) -> None:
        while (asked_s := time.perf_counter()) < began_s + seconds:
            await cluster.put(worker)
            latencies.append(time.perf_counter() - asked_s)

    await asyncio.gather(*(one_after_the_other(worker) for worker in range(in_flight)))
    rate = len(latencies) / (time.perf_counter() - began_s)
    return rate, 1000 * statistics.median(latencies)


async def pause(cluster: Cluster, kind: str, key_id: int) -> float:
    """Change the data keys under load; return the longest time without a completed put, in ms."""
    done_s = [time.perf_counter()]
    over = asyncio.Event()

    async def puts() -> None:
        while not over.is_set():
            await cluster.put()
            done_s.append(time.perf_counter())

    client = asyncio.create_task(puts())
    await asyncio.sleep(0.2)
    began_s = time.perf_counter()
    if kind.startswith("rotate"):
        await cluster.rotate(kind.removeprefix("rotate "), key_id)
    elif kind != "no change":
        await cluster.until_done(f"admin.{kind}")
    await asyncio.sleep(max(0.0, began_s + PAUSE_S - time.perf_counter()))
    over.set()
    await client
    gaps = [end - start for start, end in pairwise(done_s) if end >= began_s]
    return 1000 * max(gaps)


CHANGES = (
    "EnableStorageEnvelope",
    "rotate storage",
    "EnableRaftEnvelope",
    "rotate raft",
    "no change",
)


async def measure(folder: Path, rounds: int, seconds: float) -> dict[str, Any]:
    """Return the medians."""
    loads: dict[str, list[tuple[float, float]]] = {}
    pauses: dict[str, list[float]] = {kind: [] for kind in CHANGES}
    for number in range(rounds):
        clusters = {
            "plain": Cluster(folder / f"plain{number}", encryption=False),
            "encrypted": Cluster(folder / f"encrypted{number}", encryption=True),
        }
        try:
            for cluster in clusters.values():
                await cluster.world.up()
            changed = clusters["encrypted"]
            await changed.bootstrap()
            await load(changed, 1, 1.0)  # the first second after a start is slower
            for key_id, kind in enumerate(CHANGES, start=3):
                pauses[kind].append(await pause(changed, kind, key_id))
            for in_flight in IN_FLIGHT:
                for name, cluster in clusters.items():
                    found = await load(cluster, in_flight, seconds)
                    loads.setdefault(f"{name}, {in_flight} in flight", []).append(found)
        finally:
            for cluster in clusters.values():
                await cluster.down()
    return {
        "puts": {
            name: {
                "per_s": round(statistics.median(rate for rate, _ in found), 1),
                "latency_ms": round(statistics.median(latency for _, latency in found), 2),
            }
            for name, found in loads.items()
        },
        "longest_pause_ms": {
            kind: round(statistics.median(found), 1) for kind, found in pauses.items()
        },
    }


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description="What data keys cost a cluster and its clients.")
    parser.add_argument("--json", action="store_true", help="end with one JSON object")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2.0, help="length of one measurement")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="reprise-data-keys-") as folder:
        result = asyncio.run(measure(Path(folder), options.rounds, options.seconds))
    result["machine"] = {
        "cores": os.cpu_count(),
        "load_average": os.getloadavg()[0],
        "python": platform.python_version(),
    }
    for name, found in result["puts"].items():
        print(f"{name:25} {found['per_s']:8,.0f} puts/s, median {found['latency_ms']:.2f} ms")
    for kind, found_ms in result["longest_pause_ms"].items():
        print(f"{kind:25} {found_ms:8,.1f} ms without a completed put")
    print(f"load average at the end: {result['machine']['load_average']:.1f}")
    if options.json:
        sys.stdout.write(f"{json.dumps(result)}\n")


if __name__ == "__main__":
    main()
