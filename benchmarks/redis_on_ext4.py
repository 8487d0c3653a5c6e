"""Redis on real ext4, without a model of the disk: does it start after a power loss? Needs root.

Redis syncs every write, and another program syncs a file of its own. Redis is stopped for a moment,
as on a busy machine, and the power is cut. If that falls between a write and its sync, the log ends
with zeros.

    python benchmarks/redis_on_ext4.py [--cuts N]
"""

from __future__ import annotations

import argparse
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from reprise.cluster.worlds.disks.loop_disk import LoopDisk

REDIS = "redis-server --port 0 --unixsocket socket --appendonly yes --appendfsync always"
LOAD = "redis-benchmark -s socket -t set -c 1 -d 50 -n 1000000"
OTHER = "dd if=/dev/zero of=other bs=100 oflag=sync"


@contextmanager
def running(command: str, folder: Path) -> Iterator[subprocess.Popen[str]]:
    """Run `command` in `folder`, and kill it at the end."""
    with subprocess.Popen(
        command.split(), cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        try:
            yield process
        finally:
            process.kill()


def starts(redis: subprocess.Popen[str]) -> bool:
    """Wait until Redis serves or exits; return whether it serves."""
    return any("ready to accept" in line.lower() for line in redis.stdout or ())


def outcome_of_a_cut(disk: LoopDisk) -> str:
    """Cut the power under a new Redis, and start it again."""
    folder = Path(tempfile.mkdtemp(dir=disk.mount))
    with running(REDIS, folder) as redis:
        if not starts(redis):
            sys.exit("Redis does not start in an empty folder")
        with running(LOAD, folder), running(OTHER, folder):
            time.sleep(0.1)
            redis.send_signal(signal.SIGSTOP)
            time.sleep(0.02)
            disk.cut()
    disk.power_loss()
    has_zeros = any(b"\0" in log.read_bytes() for log in folder.glob("*/*.incr.aof"))
    with running(REDIS, folder) as redis:
        start = "starts" if starts(redis) else "does not start"
    return f"{'zeros' if has_zeros else 'no zeros'} in the log, {start}"


def main() -> None:
    """Print how often each outcome came."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cuts", type=int, default=60, help="number of power losses")
    cuts = parser.parse_args().cuts
    with tempfile.TemporaryDirectory() as top, LoopDisk(Path(top, "disk"), "ext4") as disk:
        outcomes = Counter(outcome_of_a_cut(disk) for _ in range(cuts))
    sys.stdout.writelines(f"{count:4}  {outcome}\n" for outcome, count in outcomes.most_common())


if __name__ == "__main__":
    main()
