"""CPython's own tests of system calls, on Linux and in the simulator.

    python benchmarks/cpython_tests.py [MODULE...] [--linux FILE] [--verbose]

Prints each test that Linux passes and the simulator does not, and their share. A skipped test has
not passed. On Linux they run in a network namespace that has only `lo`; `cpython_suite.py` says
which are left out. --linux keeps their outcomes there, which take minutes of real time.
It needs Python's package `test`. Ends with exit code 1 below 98 %.
"""

from __future__ import annotations

import argparse
import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests" / "support"))

from beside_linux import OWN_NETWORK
from simulator_lab import ending_of

from reprise.cluster.worlds.hosts.simulator.hosts import SUPERVISOR, SimulatedHosts

MODULES = [
    *("test_socket", "test_select", "test_poll", "test_epoll", "test_selectors", "test_threading"),
    *("test_queue", "test_time", "test_signal", "test_os", "test_mmap", "test_fcntl"),
    *("test_subprocess", "test_asyncio.test_streams", "test_asyncio.test_sock_lowlevel"),
    *("test_asyncio.test_server", "test_asyncio.test_subprocess"),
]
GOAL = 0.98
MODULE_TIMEOUT_S = 3600
SUITE = Path(__file__).with_name("cpython_suite.py")
Outcomes = dict[str, tuple[str, str]]
"""Test -> its outcome, and what it has printed."""


def on_linux(command: list[str]) -> str:
    """Return what a command prints."""
    with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryFile() as log:
        streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
        subprocess.run([*OWN_NETWORK, *command], cwd=folder, check=False, **streams)
        log.seek(0)
        return log.read().decode(errors="replace")


async def _run(hosts: SimulatedHosts, command: list[str]) -> None:
    SUPERVISOR.set_deadline(2 * MODULE_TIMEOUT_S * 10**9)
    hosts.hosts["n1"].run(command, timeout_s=MODULE_TIMEOUT_S)


def in_simulator(command: list[str]) -> str:
    """Return what a command prints, and why the simulator has given up."""
    with tempfile.TemporaryDirectory() as folder:
        ending = ending_of(_run, command, folder=folder, spin_s=10)
        return Path(folder, "nodes/n1/node.log").read_text(errors="replace") + ending.obstacle


def outcomes(run: Callable[[list[str]], str], module: str) -> Outcomes:
    """Run the tests of a module. After one that does not end, the next begin in a new process."""
    found, first = {}, 0
    while True:
        printed = run([sys.executable, "-B", str(SUITE), module, str(first)])
        parts = re.split(r"^@@ (\d+) (\w+) (.*)\n", printed, flags=re.MULTILINE)
        if len(parts) == 1 and "@@ end" not in printed:
            sys.exit(f"{module} does not run: {printed}")
        for at in range(1, len(parts), 4):
            number, outcome, name, after = parts[at : at + 4]
            found[name] = ("unknown", after) if outcome == "began" else (outcome, parts[at - 1])
            first = int(number) + 1
        if "@@ end" in printed:
            return found


def main() -> int:
    """Compare, and return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("modules", nargs="*", default=MODULES)
    parser.add_argument("--linux", type=Path)
    parser.add_argument("--verbose", action="store_true")
    options = parser.parse_args()
    kept = json.loads(options.linux.read_text()) if options.linux and options.linux.exists() else {}
    total = on_real = on_both = 0
    for module in options.modules:
        real = kept[module] = kept.get(module) or outcomes(on_linux, module)
        if options.linux:
            options.linux.write_text(json.dumps(kept))
        simulated = outcomes(in_simulator, module)
        passed = [name for name, (outcome, _) in real.items() if outcome == "passed"]
        total, on_real = total + len(real), on_real + len(passed)
        for name in passed:
            outcome, printed = simulated.get(name, ("missing", ""))
            on_both += outcome == "passed"
            if outcome != "passed":
                lines = printed.strip().splitlines()[-12 if options.verbose else -1 :]
                print(f"{outcome} {name}", *lines, sep="\n    ", flush=True)
    share = on_both / on_real
    print(f"of {total} tests Linux passes {on_real}, and the simulator {on_both}: {share:.1%}")
    return int(share < GOAL)


if __name__ == "__main__":
    sys.exit(main())
