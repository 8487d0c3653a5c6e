"""Measure what it costs to observe the files that a node opens in the world ``local``.

Run it as root for fanotify, and behind ``unshare --user --map-root-user`` for seccomp.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path
from statistics import median

from reprise.cluster.worlds.hosts.namespaces.opened_files import OpenedFiles
from reprise.cluster.worlds.hosts.namespaces.orders import HostSettings, make_order
from reprise.cluster.worlds.hosts.namespaces.process import IsolatedProgram

OPENS = "import os\nfor _ in range(10_000): os.close(os.open(os.__file__, os.O_RDONLY))"
COMMANDS = {
    "a program that ends at once": ["true"],
    "Python imports a web server": [sys.executable, "-c", "import asyncio, http.server, sqlite3"],
    "10,000 opens": [sys.executable, "-c", OPENS],
}


def duration_ms(command: list[str], *, is_watched: bool) -> float:
    """Return the time from the start of a program to the end of all its processes."""
    with tempfile.TemporaryDirectory() as data, closing(OpenedFiles()) as opened:
        around = HostSettings(host="n1", data=Path(data), names=Path(os.devnull), groups=[])
        order = make_order(around, command, user="", environment={}, open_files=0)
        if is_watched:
            order["opened"] = opened.file
        began_s = time.monotonic()
        if IsolatedProgram(order, None, sys.stderr.buffer).wait():
            sys.exit(f"{command[0]} has failed")
        return 1000 * (time.monotonic() - began_s)


def main() -> None:
    """Print the medians without and with observing."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=15)
    rounds = range(parser.parse_args().rounds)
    for name, command in COMMANDS.items():
        pairs = [
            [duration_ms(command, is_watched=watched) for watched in (False, True)] for _ in rounds
        ]
        plain, watched = map(median, zip(*pairs, strict=True))
        print(f"{name}: {plain:.0f} ms, observed {watched:.0f} ms")


if __name__ == "__main__":
    main()
