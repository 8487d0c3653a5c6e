"""How much of a default search its clients spend succeeding, and how many operations that gives.

    python benchmarks/client_time.py [--budget 120] [--reprise OTHER/reprise] [-- WORKLOAD]

A run's wall time reaches from the making of its hosts to its results, start and checks included.
Clients succeed in a quarter of a second if an operation ended ``ok`` in it. Runs that take place
side by side count each for itself.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import tempfile
import time
from contextlib import suppress
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SLICE_NS = 250_000_000


def measure(run: Path) -> tuple[int, float, float]:
    """Return the successful operations of a run, the seconds that had one, and its wall seconds."""
    events = map(json.loads, (run / "history.jsonl").read_text().splitlines())
    times_ns = [event.get("time_ns", 0) for event in events if event.get("type") == "ok"]
    wall_s = (run / "results.json").stat().st_mtime - (run / "hosts").stat().st_mtime
    return len(times_ns), len({one // SLICE_NS for one in times_ns}) * SLICE_NS / 1e9, wall_s


def main() -> None:
    """Search, and measure each run before the search removes it."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--system", default="etcd")
    parser.add_argument("--budget", default="120")
    parser.add_argument("--reprise", default=str(ROOT / "reprise"))
    parser.add_argument("options", nargs="*", help="more words of the search")
    given = parser.parse_args()
    runs: dict[tuple[Path, int], tuple[int, float, float]] = {}
    with tempfile.TemporaryDirectory() as store:
        command = [given.reprise, "search", *given.options, "--system", given.system, "--quiet"]
        began_s = time.monotonic()
        with subprocess.Popen([*command, "--budget", given.budget, "--store", store]) as search:
            while search.poll() is None:
                for file in Path(store).glob("*/2*/results.json"):
                    with suppress(FileNotFoundError):
                        key = (file, (file.parent / "hosts").stat().st_mtime_ns)
                        runs[key] = runs.get(key) or measure(file.parent)
                time.sleep(0.1)
        search_s = time.monotonic() - began_s
    operations, served_s, wall_s = map(sum, zip(*runs.values(), strict=True))
    print(
        f"{len(runs)} runs in {search_s:.0f} s; "
        f"clients succeed in {served_s / wall_s:.0%} of their wall "
        f"time; {60 * operations / search_s:,.0f} successful operations a minute"
    )


if __name__ == "__main__":
    main()
