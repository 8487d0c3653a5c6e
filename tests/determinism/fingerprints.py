"""Write what identifies the runs of the first N seeds: one line for each workload and seed, run
twice in this process.

    PYTHONHASHSEED=1 python tests/determinism/fingerprints.py N [WORKLOAD ...]

A line holds workload, seed, fingerprint, and a hash of history, trace and tape as they would be
kept. Equal programs print equal lines, whatever the hash seed: `test_fingerprints` compares them.
With workloads, each of them runs every seed, once: compare the output before and after a change
that must not alter any run.
"""

import io
import sys
from hashlib import blake2b
from pathlib import Path

import msgspec

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "src"))

from reprise.commands.campaign.reference.simulation import simulate
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.scenario import Scenario

WORKLOADS = ("registry", "append", "register", "bank", "registry", "lock", "set", "session")
"""By seed: the registry is a quarter of all runs."""


def line_of(workload, seed):
    finished = simulate(Scenario(workload=workload, seed=seed))
    history = io.BytesIO()
    journal = HistoryJournal(history)
    for operation in finished.history:
        journal.record(operation, operation.time_ns)
    journal.close()
    digest = blake2b(history.getvalue(), digest_size=16)
    digest.update(msgspec.msgpack.encode(finished.trace))
    digest.update(msgspec.msgpack.encode(finished.draws))
    return f"{workload} {seed} {finished.results.fingerprint} {digest.hexdigest()}"


def main(seeds):
    for seed in range(seeds):
        workload = WORKLOADS[seed % len(WORKLOADS)]
        first, second = line_of(workload, seed), line_of(workload, seed)
        sys.stdout.write(f"{first}\n")
        if second != first:
            sys.exit(f"the second run in one process differs:\n{first}\n{second}")


if __name__ == "__main__":
    count, named = int(sys.argv[1]), sys.argv[2:]
    if named:
        sys.stdout.writelines(
            f"{line_of(scenario_name, seed)}\n" for scenario_name in named for seed in range(count)
        )
    else:
        main(count)
