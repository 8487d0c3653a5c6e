"""How large the report of a long run is and how soon it opens, here and at another commit.

    python benchmarks/report_cost.py [--against COMMIT] [--repeats N] [--store FOLDER]

It needs Chromium. Two failed runs of 100,000 operations are generated from a seed: one of the
reference cluster with its trace, and one of a system with its logs. A page is open when its script
has ended and the browser has drawn it. The pages of the two commits are opened in turn.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from random import Random
from statistics import median

import msgspec
from other_commit import ROOT, checkout_of

sys.path.insert(0, str(ROOT / "tests" / "support"))

from browser import Browser, Page
from log_traces import appended, applied, event, started
from system_runs import MS, write_logs

from reprise.cluster.trace import Committed, Event, SnapshotTaken, Stopped
from reprise.harness.history.operation import Operation
from reprise.harness.run_result import RunResult
from reprise.harness.store import RunFolder

OPERATIONS = 100_000
"""One begins in each millisecond, and every second one writes."""
NODES = ("n1", "n2", "n3", "n4", "n5")

WRITE_REPORT = """
import pathlib, sys
from reprise.harness.store import RunFolder
from reprise.reports.loading import write_report
write_report(RunFolder(pathlib.Path(sys.argv[1])))
"""

# The page takes the time itself: asking it again and again would round the time up.
STOPWATCH = """
Object.defineProperty(window, "DONE", {
  get: () => window.OPEN_MS,
  set: () => requestAnimationFrame(() => setTimeout(() => { window.OPEN_MS = performance.now(); })),
});
"""


def history_of(dice: Random) -> list[Operation]:
    """Return the reads and writes of 20 clients on 32 keys."""
    ends = []
    for number in range(OPERATIONS):
        invoked = Operation(
            time_ns=number * MS + dice.randrange(MS),
            process=number % 20,
            f="write" if number % 2 else "read",
            value=[f"r{dice.randrange(32)}", number],
            node=dice.choice(NODES),
        )
        end_ns = invoked.time_ns + dice.randrange(MS, 5 * MS)
        ends += (invoked, msgspec.structs.replace(invoked, type="ok", time_ns=end_ns))
    ends.sort(key=lambda operation: operation.time_ns)
    return [msgspec.structs.replace(operation, index=index) for index, operation in enumerate(ends)]


def trace_of(node: str, dice: Random) -> list[Event]:
    """Return the events of a replica that takes entries in batches, and is sometimes killed."""
    events = [started(0, node=node)]
    last = snapshot = 0
    while last < OPERATIONS // 2:
        first, last = last + 1, last + dice.randint(1, 4)
        ms = 2 * last
        step = [appended(ms, first, last), event(Committed, ms, index=last, term=1)]
        step += [applied(ms + 1, index) for index in range(first, last + 1)]
        if last - snapshot > 1000:
            snapshot = last
            step.append(event(SnapshotTaken, ms + 1, index=last, size_bytes=9, state_hash=0))
        elif dice.random() < 0.0005:
            step.append(event(Stopped, ms + 1, cause="kill", exit_code=-9))
            step.append(started(ms + 1, have=last, snapshot_index=snapshot, last_index=last))
            step.append(appended(ms + 1, snapshot + 1, last))
        # Regular times would compress better than real ones.
        delays_ns = sorted(dice.randrange(MS) for _ in step)
        for due, delay_ns in zip(step, delays_ns, strict=True):
            events.append(msgspec.structs.replace(due, node=node, at_ns=due.at_ns + delay_ns))
    return events


def write_run(run: RunFolder, name: str) -> None:
    """Store the run of the ``reference`` cluster or of a ``system``."""
    dice = Random(1)  # noqa: S311 - the same run each time
    found = {"what": "a read is stale", "node": "n2", "time_ns": OPERATIONS // 2 * MS}
    verdict = {"valid": False, "evidence": [found]}
    results = {**verdict, "nodes": NODES, "checkers": {"register": verdict}}
    run.path.mkdir(parents=True, exist_ok=True)
    run.write_scenario("")
    run.history.write_bytes(msgspec.json.Encoder().encode_lines(history_of(dice)))
    if name == "reference":
        trace = [event for node in NODES for event in trace_of(node, dice)]
    else:
        trace = [started(0, node=node) for node in NODES]
        lines = [(ms, b"INFO served request %d\n" % ms) for ms in range(0, OPERATIONS, 20)]
        write_logs(run, dict.fromkeys(NODES, lines))
        results["system"] = "store"
    run.write_trace(sorted(trace, key=lambda event: event.at_ns))
    run.write_results(RunResult.from_json(results))


def write_page(checkout: Path, run: Path, page: Path) -> float:
    """Let `checkout` write the report of `run` to `page`, and return its CPU seconds."""
    began_s = os.times().children_user
    subprocess.run([sys.executable, "-c", WRITE_REPORT, run], cwd=checkout / "src", check=True)
    shutil.copy(run / "report.html", page)
    return os.times().children_user - began_s


def cpu_ms(tab: Page) -> float:
    """Return the CPU time of the page's main thread, which other load changes little."""
    metrics = tab.command("Performance.getMetrics", {})["metrics"]
    return next(1000 * metric["value"] for metric in metrics if metric["name"] == "TaskDuration")


def open_in_turn(pages: list[Path], repeats: int) -> dict[str, list[list[float]]]:
    """Return for both clocks the milliseconds that each page took each time."""
    wall: dict[Path, list[float]] = {page: [] for page in pages}
    cpu: dict[Path, list[float]] = {page: [] for page in pages}
    with Browser(shutil.which("chromium") or sys.exit("install chromium")) as browser:
        tab = browser.page(pages[0])  # a new browser is slow at first
        tab.command("Page.addScriptToEvaluateOnNewDocument", {"source": STOPWATCH})
        for page in pages * repeats:
            tab.navigate("about:blank", "!window.DONE")
            tab.command("Performance.enable", {"timeDomain": "threadTicks"})
            tab.navigate(page.as_uri(), "Boolean(window.DONE)")
            wall[page].append(tab.evaluate("OPEN_MS"))
            cpu[page].append(cpu_ms(tab))
            tab.command("Performance.disable", {})
    return {"ms to open": list(wall.values()), "CPU ms to open": list(cpu.values())}


def print_figures(what: str, other: list[float], this: list[float]) -> None:
    """Print the medians of both commits, their ranges and their ratio."""
    words = []
    for values in (other, this):
        spread = f" ({min(values):,.0f} to {max(values):,.0f})" if len(values) > 1 else ""
        words.append(f"{median(values):,.0f}{spread}")
    print(f"  {what}: {words[0]} there, {words[1]} here, {median(this) / median(other):.2f} times")


def compare(name: str, other: Path, store: Path, repeats: int) -> None:
    """Make the run `name` in `store`, and print the figures of its two pages."""
    run = store / "run"
    write_run(RunFolder(run), name)
    pages = [store / "other.html", store / "this.html"]
    written_s = [write_page(other, run, pages[0]), write_page(ROOT, run, pages[1])]
    print(f"{name}, {OPERATIONS:,} operations")
    print_figures("kB", *([page.stat().st_size / 1000] for page in pages))
    print_figures("CPU ms to write", *([1000 * one_s] for one_s in written_s))
    for what, times_ms in open_in_turn(pages, repeats).items():
        print_figures(what, *times_ms)


def main() -> None:
    """Compare the pages of both runs."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--against", default="4a0aa0f5", help="the other commit")
    parser.add_argument("--repeats", type=int, default=9, help="how often each page is opened")
    parser.add_argument("--store", type=Path, help="keep the runs and their pages here")
    options = parser.parse_args()
    with checkout_of(options.against) as other, tempfile.TemporaryDirectory() as temporary:
        for name in ("reference", "system"):
            compare(name, other, Path(options.store or temporary).resolve() / name, options.repeats)


if __name__ == "__main__":
    main()
