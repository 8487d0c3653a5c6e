"""Do two different crashes get two signatures, and does one crash keep its own?

`crashing_programs` has 20 pairs of bugs in six languages. The two of a pair were written to look
alike. Each bug runs ten times, and once more after an edit that moves its lines and renames its
file. This needs gunicorn, go, rustc, javac, node, and cc with AddressSanitizer.

With ``--record`` the logs replace those that the gate reads; ``--recorded`` only scores these.
"""

import gzip
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from reprise.cluster.error_line import error_and_crash
from reprise.harness.checkers.signature import error_and_location, signed_fields, with_location

ROOT = Path(__file__).resolve().parents[1]
RECORDED = ROOT / "tests/corpora/crash_logs.json.gz"
RUNS = 10


class Program(NamedTuple):
    """In the commands, ``$NAME`` is the name of the source without its suffix."""

    source: str
    build: str
    run: str
    pairs: str


PROGRAMS = {
    "python": Program("shop.py", "", "python3 -S $NAME.py", "wrapped library token"),
    "gunicorn": Program("shop.py", "", "gunicorn -b unix:socket $NAME:app", "wrapped library"),
    "go": Program("shop.go", "go build -o shop $NAME.go", "./shop", "nil wrapped library"),
    "rust": Program(
        "shop.rs",
        "rustc --crate-name shop $NAME.rs",
        "RUST_BACKTRACE=1 ./shop",
        "unwrap library thread",
    ),
    "java": Program("Shop.java", "javac $NAME.java", "java Shop", "library wrapped lambda"),
    "node": Program("shop.js", "", "node $NAME.js", "undefined promise wrapped"),
    "c": Program(
        "shop.c", "cc -w -g -fsanitize=address $NAME.c -o shop", "./shop", "null freed library"
    ),
}


def crashes(program: Program, *, is_edited: bool) -> Iterator[tuple[str, str]]:
    """Build `program`, and yield the bug and the output of each run."""
    source = ROOT / "benchmarks/crashing_programs" / program.source
    name, moved = ("renamed", "\n" * 7) if is_edited else (source.stem, "")
    with tempfile.TemporaryDirectory() as folder:

        def shell(command: str, bug: str = "") -> subprocess.CompletedProcess[str]:
            return subprocess.run(
                ["/bin/sh", "-c", command],
                cwd=folder,
                env={**os.environ, "NAME": name, "BUG": bug},
                capture_output=True,
                text=True,
                check=not bug,
            )

        Path(folder, name + source.suffix).write_text(moved + source.read_text())
        shell(program.build)
        for bug in (f"{pair}-{side}" for pair in program.pairs.split() for side in "ab"):
            for _ in range(1 if is_edited else RUNS):
                ended = shell(program.run, bug)
                if ended.returncode in (0, 127):
                    sys.exit(f"{program.run} did not crash: {ended.stderr}")
                yield bug, ended.stderr


def message_of(log: str) -> str:
    """Return the message in the signature of a node that has ended with this `log`."""
    return with_location(*error_and_location(signed_fields(*error_and_crash(log), ())))


def main() -> None:
    """Print the messages of each bug, and the score."""
    logs: dict[str, list[str]] = {}
    if "--recorded" in sys.argv:
        logs = json.loads(gzip.decompress(RECORDED.read_bytes()))
    else:
        for name, program in PROGRAMS.items():
            for is_edited in (False, True):
                for bug, log in crashes(program, is_edited=is_edited):
                    logs.setdefault(f"{name}-{bug}", []).append(log)
    if "--record" in sys.argv:
        RECORDED.write_bytes(gzip.compress(json.dumps(logs).encode(), mtime=0))
    messages = {bug: {*map(message_of, own)} for bug, own in logs.items()}
    for bug, own in messages.items():
        print(f"{bug}: {' | '.join(sorted(own))}")
    pairs = [bug.removesuffix("-a") for bug in logs if bug.endswith("-a")]
    apart = sum(messages[f"{pair}-a"].isdisjoint(messages[f"{pair}-b"]) for pair in pairs)
    steady = sum(len(own) == 1 for own in messages.values())
    print(f"{apart} of {len(pairs)} pairs differ; {steady} of {len(logs)} bugs have one signature")


if __name__ == "__main__":
    main()
