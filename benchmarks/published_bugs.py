"""Published bugs of released databases, searched with nothing but a description of the system.

    python benchmarks/published_bugs.py --programs DIR [--only etcd-3.5.1] [--searches 3]
        [--bugs 11613,10219] [--budget 300] [--controls] [-- OPTIONS]

DIR has a folder for each release in `RELEASES`, with its programs in ``bin``, or with its Python
package. A release without a folder is left out. A finding counts only if it shows the published
symptom, so each search goes on after other findings (--keep-going) until it has shown all symptoms
of its release. With --controls the fixed releases are searched for the same symptoms, and must not
show them. A bug counts if most searches show it; those that could not change that are left out.

etcd #17780 is published for a crash at the end of a compaction whose last revision is a delete. A
search compacts under load, so newer revisions follow, and it misses that bug.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import subprocess
import sys
import time
import tomllib
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent


@dataclass(frozen=True)
class Failure:
    """An invalid run: its nodes, the checkers and words of its findings, and its faults as text."""

    nodes: int
    checkers: frozenset[str]
    words: str
    faults: str
    left_a_defragmentation: bool
    """Whether a crash has left the temporary database of one on a disk."""
    logged: str
    """What each node that a finding names has logged; of Vault, since its last start."""

    @property
    def lost_a_write(self) -> bool:
        """Whether clients missed something that was acknowledged."""
        return bool(self.checkers & {"set", "linearizable", "isolation", "counter", "last values"})

    @property
    def reused_a_revision(self) -> bool:
        """Whether two acknowledged writes got one revision, so that the first is lost. After a
        compaction, #17780 does that without a loss.
        """
        return "was given twice" in self.words and "compact" not in self.faults

    @property
    def has_other_data(self) -> bool:
        """Whether a node or a client has seen wrong data, and no node has panicked."""
        return bool(self.checkers & {"nodes", "keys"}) and not self.checkers & {"log", "errors"}

    @property
    def is_ahead(self) -> bool:
        """Whether one node differs, with higher revisions than the others, and none
        has panicked.
        """
        # A write that is applied twice has one revision of creation, and a later one of change.
        changed = r"'mod_revision': '(\d+)'"
        found = re.search(rf"differs from .*?{changed}.*? on n\d+ and .*?{changed}", self.words)
        if (
            not found
            or "log" in self.checkers
            or re.search(r"differs from .*? is missing on", self.words)
        ):
            return False
        return int(found[1]) > int(found[2])


SYMPTOMS: dict[str, Callable[[Failure], bool]] = {
    "etcd #14370": lambda run: run.nodes == 1 and (run.lost_a_write or run.reused_a_revision),
    "etcd #13766": lambda run: (  # after a crash of all members, several may have skipped an entry
        "nodes" in run.checkers
        and "log" not in run.checkers
        and not re.search("defragment|compact", run.faults)
    ),
    "etcd #14685": lambda run: run.is_ahead and "defragment" in run.faults,
    "etcd #10219": lambda run: bool(re.search(r"state\.commit \d+ is out of range", run.words)),
    "etcd #11613": lambda run: run.left_a_defragmentation and run.has_other_data,
    "etcd #11651": lambda run: (
        run.has_other_data and "grant" in run.faults and not run.left_a_defragmentation
    ),
    "Vault #31732": lambda run: (
        "rejoin" in run.checkers and "has been removed from the HA cluster" in run.logged
    ),
    "Nomad #16640": lambda run: (
        "restores tried" in run.faults and bool(re.search("decrypt|no such key", run.words))
    ),
    "etcd #17780": lambda run: (
        "compact" in run.faults
        and not run.lost_a_write
        and "watch" not in run.checkers
        and "revision" in run.words
    ),
    "etcd #18089": lambda run: any(
        int(delete) == int(after) + 1
        for after, delete in re.findall(
            r"compaction up to revision (\d+) missed the delete at \S+ \(revision (\d+)", run.words
        )
    ),
    "PostgreSQL G2-item": lambda run: "G2-item" in run.words,
    "PySyncObj #201": lambda run: (  # a kill just after a snapshot loses writes in every release
        run.nodes > 1 and run.lost_a_write and not re.search(r"dump|snapshot", run.faults)
    ),
    "NATS #7549": lambda run: run.lost_a_write and "damage" in run.faults,
}

WITH_LOGINS, NOMAD = "benchmarks/real_stores/etcd_logins.py", "benchmarks/real_stores/nomad.py"

RELEASES = {
    "etcd-3.4.3": ("etcd", ["etcd #14370", "etcd #11613"]),
    "etcd-3.4.7": ("etcd", ["etcd #10219"]),
    "etcd-3.4.7 with logins": (WITH_LOGINS, ["etcd #11651"]),
    "vault-1.21.2": ("examples/systems/vault.py", ["Vault #31732"]),
    "nomad-1.7.7": (NOMAD, ["Nomad #16640"]),
    "etcd-3.5.1": ("etcd", ["etcd #13766", "etcd #14685"]),
    "etcd-3.4.23": ("etcd", ["etcd #17780", "etcd #18089"]),
    "postgresql-12.3": ("postgresql", ["PostgreSQL G2-item"]),
    "pysyncobj-0.3.14": ("pysyncobj", ["PySyncObj #201"]),
    "nats-2.12.1": ("nats --nemesis all", ["NATS #7549"]),
}
"""The folder of a release, and perhaps further words -> the words after --system, and its bugs."""

CONTROLS = {
    "etcd-3.4.9 with logins": (WITH_LOGINS, ["etcd #10219", "etcd #11613", "etcd #11651"]),
    "nomad-1.9.7": (NOMAD, ["Nomad #16640"]),
    "etcd-3.4.23": ("etcd", ["etcd #14370", "etcd #13766", "etcd #14685"]),
    "postgresql-13.2": ("postgresql", ["PostgreSQL G2-item"]),
    "pysyncobj-0.3.17": ("pysyncobj", ["PySyncObj #201"]),
    "nats-2.12.1": ("nats", ["NATS #7549"]),
}


def failure_in(run: Path) -> Failure | None:
    """Return the failure of a stored run; None if it is not invalid, or was removed meanwhile."""
    try:
        results = json.loads((run / "results.json").read_text())
        if results["valid"] is not False:
            return None
        if results.get("crash_state") and not (run / "state/state.json").exists():
            return None  # its disks are still being stored
        nodes = tomllib.loads((run / "scenario.toml").read_text())["nodes"]
        lines = (run / "history.jsonl").read_text().splitlines()
    except FileNotFoundError:
        return None
    checkers = {name for name, verdict in results["checkers"].items() if verdict["valid"] is False}
    words = "\n".join(found["what"] for found in results["evidence"])
    faults = "\n".join(line for line in lines if '"f":"episode"' in line)
    faults += "\nsnapshots" if any(run.glob("nodes/*/data/dump")) else ""
    in_state = any(run.glob("state/**/db.tmp*"))
    is_struck = bool(re.search(r"arm-disk [^\"]*db\.tmp", faults))
    logs = [run / "nodes" / found.get("node", "") / "node.log" for found in results["evidence"]]
    texts = [log.read_text(errors="replace") for log in logs if log.exists()]
    starts = "".join(text.rpartition("Vault server started")[2] for text in texts)
    return Failure(nodes, frozenset(checkers), words, faults, in_state or is_struck, starts)


def search(
    release: Path, system: str, bugs: list[str], store: Path, more: list[str]
) -> dict[str, str]:
    """Search a release once; return when and in which run each of `bugs` showed."""
    paths = {
        "PATH": f"{release / 'bin'}:{os.environ['PATH']}",
        "PYTHONPATH": f"{ROOT}/src:{release}",
    }
    command = [
        *(sys.executable, "-P", "-m", "reprise.commands.cli"),
        "search",
        "--system",
        *(str(ROOT / word) if word.endswith(".py") else word for word in system.split()),
        "--keep-going",
        "--quiet",
    ]
    found: dict[str, str] = {}
    seen: set[Path] = set()
    began_s = time.monotonic()
    with subprocess.Popen(
        [*command, "--store", str(store), *more], env=os.environ | paths, stdout=subprocess.DEVNULL
    ) as process:
        running = True
        while running and len(found) < len(bugs):
            running = process.poll() is None
            for run in {file.parent for file in store.glob("*/2*/results.json")} - seen:
                if failure := failure_in(run):
                    seen.add(run)
                    for bug in [bug for bug in bugs if SYMPTOMS[bug](failure)]:
                        found.setdefault(bug, f"{time.monotonic() - began_s:.0f} s  {run}")
            time.sleep(1)
        process.terminate()
    return found


def main() -> None:
    """Print a line for each bug and search."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--programs", type=Path, required=True)
    parser.add_argument("--only", default="")
    parser.add_argument("--bugs", default="", help="only those with these numbers")
    parser.add_argument("--every-search", action="store_true", help="also those that cannot decide")
    parser.add_argument("--searches", type=int, default=3)
    parser.add_argument("--budget", default="300")
    parser.add_argument("--controls", action="store_true")
    parser.add_argument("--store", type=Path, default=Path("store/published"))
    parser.add_argument("options", nargs="*", help="more options of the search")
    given = parser.parse_args()
    for name, (system, known) in (CONTROLS if given.controls else RELEASES).items():
        release = given.programs.absolute() / name.split()[0]
        bugs = [bug for bug in known if bug.endswith(tuple(given.bugs.split(",")))]
        if (
            not bugs
            or not release.is_dir()
            or (given.only and release.name not in given.only.split(","))
        ):
            continue
        outcomes: Counter[tuple[str, bool]] = Counter()
        for _ in range(given.searches):
            store = given.store / f"{release.name}-{time.time():.0f}"
            found = search(release, system, bugs, store, ["--budget", given.budget, *given.options])
            for bug in bugs:
                print(f"{bug:20} {name:18} {found.get(bug, 'not shown')}", flush=True)
            outcomes.update((bug, bug in found) for bug in bugs)
            decided = {bug for (bug, _), count in outcomes.items() if 2 * count > given.searches}
            if len(decided) == len(bugs) and not (given.controls or given.every_search):
                break


if __name__ == "__main__":
    main()
