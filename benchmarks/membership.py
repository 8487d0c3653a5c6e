"""The cost of support for membership changes in runs that change nothing.

Each seed of `simulation.py` runs with the normal Raft core and with `FixedMembers`, a core without
membership changes. Quorums are then counted over the initial voters, and log entries are not
searched for configurations. Both runs must have the same fingerprint.

The result is CPU time of this process. Each seed runs several times, alternating between the two
cores, and its fastest run counts, because other load on the machine only makes runs slower.

    python benchmarks/membership.py [--json] [--seeds N] [--rounds N]
"""

from __future__ import annotations

import argparse
import json
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from benchmarks.simulation import plan_of
from cluster.reference.machine.components import Components
from cluster.reference.raft.core import Raft
from cluster.reference.raft.errors import NotLeader, TooManyInFlight
from cluster.reference.raft.log import Log
from cluster.reference.raft.messages import Entry
from cluster.reference.raft.progress import Progress
from cluster.reference.raft.quorum import majority_value
from commands.campaign.run.simulation import simulate_plan


class _PlainLog(Log):
    """A log that does not search its entries for configurations."""

    __slots__ = ()

    def extend(self, entries: Sequence[Entry]) -> None:
        """See `Log`; the checks are the same."""
        index = self.last_index
        term = self.last_term
        for entry in entries:
            index += 1
            if entry.index != index or entry.term < term:
                raise ValueError(f"entry {entry.index} does not follow {index - 1}")
            term = entry.term
        self._entries.extend(entries)
        self.last_index = index
        self.last_term = term

    def cut(self, index: int) -> None:
        """See `Log`."""
        if index <= self.last_index:
            self.truncated = index, self.last_index, self.term_at(index)
        del self._entries[index - self.offset - 1 :]
        self.last_index = index - 1
        self.last_term = self._entries[-1].term if self._entries else self.offset_term
        self.offered = min(self.offered, self.last_index)
        self.stable = min(self.stable, self.last_index)


class FixedMembers(Raft):
    """Raft with fixed members: overrides the methods that use the current configuration."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.log.__class__ = _PlainLog

    def propose(self, data: bytes, now_ns: int) -> tuple[int, int]:
        """See `Raft`."""
        if self.role != "leader":
            raise NotLeader(self.leader)
        log = self.log
        if log.last_index - self.commit >= self.config.proposals_in_flight_max:
            raise TooManyInFlight(f"{log.last_index - self.commit} entries are not committed yet")
        index = log.last_index + 1
        log.extend((Entry(index, self.term, data),))
        return index, self.term

    def _may_campaign(self) -> bool:
        return True

    def _quorum_commit_index(self) -> int:
        return majority_value(
            [self.log.stable, *[progress.match for progress in self._progress.values()]]
        )

    def _quorum_contact_ns(self, now_ns: int) -> int:
        return majority_value(
            [now_ns, *[progress.heard_ns for progress in self._progress.values()]]
        )

    def _confirm_rounds(self) -> None:
        confirmed = majority_value(
            [self._round, *[progress.round for progress in self._progress.values()]]
        )
        while self._rounds and self._rounds[0].round <= confirmed:
            done = self._rounds.popleft()
            self._answer_reads(done.reads, done.commit)

    def _follow_configuration(self, now_ns: int) -> None:
        names = self.config.voters
        last = self.log.last_index
        self._progress = {name: Progress(name, last, now_ns) for name in names if name != self.id}

    def _after_commit(self, now_ns: int) -> None:
        pass


def run(seed: int, parts: Components) -> tuple[float, str]:
    """Run a seed of the benchmark with nodes made of `parts`; return its CPU seconds and its
    fingerprint.
    """
    start_s = time.process_time()
    plan, tape = plan_of(seed)
    finished = simulate_plan(msgspec.structs.replace(plan, parts=parts), tape)
    spent_s = time.process_time() - start_s
    if finished.results["valid"] is not True:
        raise SystemExit(f"seed {seed}: {finished.results['valid']}")
    return spent_s, finished.results["fingerprint"]


def measure(seeds: int, rounds: int) -> dict[str, Any]:
    """Alternate between both cores; return the CPU time per seed with each, and the extra cost in
    percent.
    """
    kinds = {"changeable": Components(), "fixed": Components(raft=FixedMembers)}
    best_s = {(name, seed): float("inf") for name in kinds for seed in range(1, seeds + 1)}
    run(0, kinds["fixed"])
    for _ in range(rounds):
        for seed in range(1, seeds + 1):
            fingerprints = set()
            for name, parts in kinds.items():
                spent_s, fingerprint = run(seed, parts)
                best_s[name, seed] = min(best_s[name, seed], spent_s)
                fingerprints.add(fingerprint)
            if len(fingerprints) > 1:
                raise SystemExit(f"seed {seed} is another run with fixed members")
    total_s = {name: sum(best_s[name, seed] for seed in range(1, seeds + 1)) for name in kinds}
    return {
        "seeds": seeds,
        "rounds": rounds,
        "changeable_ms": round(1000 * total_s["changeable"] / seeds, 2),
        "fixed_ms": round(1000 * total_s["fixed"] / seeds, 2),
        "share_percent": round(100 * (total_s["changeable"] / total_s["fixed"] - 1), 1),
    }


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description="What membership costs a run without changes.")
    parser.add_argument("--json", action="store_true", help="end with one JSON object")
    parser.add_argument("--seeds", type=int, default=20)
    parser.add_argument("--rounds", type=int, default=8)
    options = parser.parse_args()
    result = measure(options.seeds, options.rounds)
    print(
        f"{result['changeable_ms']} CPU ms a seed, {result['fixed_ms']} with fixed members: "
        f"membership costs {result['share_percent']} %"
    )
    if options.json:
        print(json.dumps(result))


if __name__ == "__main__":
    main()
