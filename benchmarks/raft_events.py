"""What the events of a Raft store cost, and whether they raise false alarms.

    python benchmarks/raft_events.py store
    python benchmarks/raft_events.py checking
    python benchmarks/raft_events.py alarms [--system FILE] [--minutes 20]

``store`` runs the example with and without its events, in turns and without faults or a limit of
the rate, and compares the median numbers of operations. ``checking`` reads and checks a tenth of a
million events and then a whole one, each in a new process. ``alarms`` runs seeds of a correct store
with random episodes, and judges the events of each again with late, lost and garbled lines. Its
exit code is 1 if any of these rules was broken.
"""

import argparse
import resource
import shutil
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from itertools import count, islice
from pathlib import Path

import reprise
from reprise.cluster.raft_lines import events_in
from reprise.cluster.trace import Reported
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.raft.logged_rules import LoggedRules
from reprise.harness.checkers.raft.logged_states import LoggedStates
from reprise.harness.checkers.raft.periods import Periods
from reprise.harness.store import RunFolder

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

from tests.support.unreliable_lines import alarms  # noqa: E402 - needs the path

EXAMPLE = ROOT / "examples" / "raft_store"
NODES = ("n1", "n2", "n3")
TURNS = 5
SPOILT_COPIES = 10
ENTRIES_OF_A_TERM = 100
SILENT = """
Events.add = lambda *_, **__: None
"""
UNHASHED = """
hash_of = lambda _: 0
"""


def cost_in_store(folder: Path) -> None:
    """Print the operations of the example with its events, and without them and their hashes."""
    silent = Path(shutil.copytree(EXAMPLE, folder / "silent"))
    for name, ending in {"events.py": SILENT, "machine.py": UNHASHED}.items():
        (silent / name).write_text((silent / name).read_text() + ending)
    counts: dict[Path, list[int]] = {EXAMPLE: [], silent: []}
    for seed in range(TURNS):
        for source, found in counts.items():
            result = reprise.run(
                "register",
                system=str(source / "system.py"),
                world="local",
                nemesis=["none"],
                rate=1_000_000.0,
                time_limit_s=5.0,
                seed=seed,
                store=folder / "store",
            )
            history = RunFolder(Path(result.folder)).read_history().operations
            found.append(sum(operation.type == "ok" for operation in history))
    with_events, without = map(statistics.median, counts.values())
    print(f"with events {counts[EXAMPLE]}, without {counts[silent]}")
    print(f"events cost {1 - with_events / without:.0%} of the operations")


def correct_lines() -> Iterator[tuple[str, str]]:
    """Yield node and line, for a cluster that has a new leader after each hundred entries."""
    for node in NODES:
        yield node, '{"raft":"started","term":0,"last_index":0,"applied":0,"state":0}'
    for index in count(1):
        term, place = divmod(index + ENTRIES_OF_A_TERM - 1, ENTRIES_OF_A_TERM)
        leader, previous = NODES[term % len(NODES)], term - (not place)
        entry = f'"index":{index},"entry_term":{term},"term":{term},"hash":{index}'
        if not place:
            for node in NODES:
                yield node, f'{{"raft":"voted","term":{term},"candidate":"{leader}"}}'
            end = f'"last_index":{index - 1},"last_term":{previous}'
            yield leader, f'{{"raft":"leader","term":{term},{end}}}'
        for node in NODES:
            yield node, f'{{"raft":"appended",{entry},"first":{index},"previous_term":{previous}}}'
            yield node, f'{{"raft":"acknowledged",{entry}}}'
        yield leader, f'{{"raft":"committed",{entry},"by":[1,2],"voters":[1,2,3]}}'
        for node in NODES:
            yield node, f'{{"raft":"applied",{entry},"first":{index},"state":{index}}}'
        yield leader, f'{{"raft":"read",{entry}}}'


def cost_of_checking(number: int) -> str:
    """Return the time and the memory that so many events take."""
    before_kb = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    began_s = time.process_time()
    events = [
        Reported(at_ns=at_ns, node=node, incarnation=1, body=body)
        for at_ns, (node, line) in enumerate(islice(correct_lines(), number))
        for _, body in events_in(line.encode())
    ]
    read_s = time.process_time()
    run = Run(nodes=NODES, history=[], trace=[], raft_events=events, options={}, final_state={})
    periods = Periods(dict.fromkeys(NODES, "system"))
    is_valid = all(checker(periods).check(run) for checker in (LoggedRules, LoggedStates))
    megabytes = (resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before_kb) / 1000
    return (
        f"{number:>9,} events: made and read in {read_s - began_s:.1f} s, checked in "
        f"{time.process_time() - read_s:.1f} s, {megabytes:.0f} MB, valid={is_valid}"
    )


def count_alarms(system: str, minutes: float, first_seed: int, store: Path) -> int:
    """Print each alarm and a summary, and return their number. Only runs with one are kept."""
    end_s, found, events, runs = time.monotonic() + 60 * minutes, 0, 0, 0
    while time.monotonic() < end_s:
        seed = first_seed + runs
        result = reprise.run(
            "register", system=system, world="local", nemesis=["episodes"], seed=seed, store=store
        )
        trace = RunFolder(Path(result.folder)).read_trace()
        events, runs = events + sum(isinstance(event, Reported) for event in trace), runs + 1
        own = [
            (copy, what) for copy in (None, *range(SPOILT_COPIES)) for what in alarms(trace, copy)
        ]
        for copy, what in own:
            print(f"{result.folder}, spoilt with the seed {copy}: {what}", flush=True)
        found += len(own)
        if not own:
            shutil.rmtree(result.folder)
    print(
        f"{found} alarms in {runs} runs with {events:,} events, each spoilt {SPOILT_COPIES} times"
    )
    return found


def main() -> int:
    """Make one of the measurements."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", choices=["store", "checking", "alarms"])
    parser.add_argument("--system", default=str(EXAMPLE / "system.py"))
    parser.add_argument("--minutes", type=float, default=20)
    parser.add_argument("--seed", type=int, default=0, help="the first one")
    parser.add_argument("--store", type=Path, default=Path("store/raft-events"))
    given = parser.parse_args()
    if given.what == "alarms":
        return min(1, count_alarms(given.system, given.minutes, given.seed, given.store))
    if given.what == "store":
        with tempfile.TemporaryDirectory() as folder:
            cost_in_store(Path(folder))
        return 0
    for number in (100_000, 1_000_000):
        with ProcessPoolExecutor(1) as process:
            print(process.submit(cost_of_checking, number).result(), flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
