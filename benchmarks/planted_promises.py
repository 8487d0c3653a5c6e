"""Whether the default search finds the planted bugs of watches, locks, accounts, registers with
stale reads, and of assertions in Rust; and whether the same programs pass without a bug.

    python benchmarks/planted_promises.py [--only rust,none] [--budget 10m] [--control-seeds 8]

No fault is named, and no workload but register. The Rust program is built with cargo and the real
SDK; that for Python is in tests/real/test_assertions.py. The exit code is 1 if a row is wrong.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).parents[1]
STORE = ROOT / "tests" / "support" / "promising" / "store.toml"
RUST = """
[system]
protocol = "redis"
command = ["{here}/debug/asserting_store", "{address}", "{data}", "{bug}"]
options = { bug = ["none", "unsynced"] }
"""
ROWS = {
    "watch": ("deletes-not-replayed", {"watch"}),
    "lock": ("tokens-not-replayed", {"fenced-lock"}),
    "bank": ("credit-not-synced", {"bank"}),
    "register": ("writes-not-synced", {"registers"}),
    "none": ("none", set()),
    "rust": ("unsynced", {"assertions"}),
    "rust-none": ("none", set()),
}
"""Name -> the bug, and the checkers that must find it."""


def built(folder: Path) -> Path:
    """Build the Rust program in `folder`, and return its system."""
    source = folder / "source"
    subprocess.run(["cp", "-rT", ROOT / "benchmarks" / "asserting_store", source], check=True)
    subprocess.run(["cargo", "build", "--quiet", "--target-dir", folder], cwd=source, check=True)
    (folder / "store.toml").write_text(RUST)
    return folder / "store.toml"


def is_right(name: str, options: argparse.Namespace, folder: Path) -> bool:
    """Search one row, and print it."""
    bug, checkers = ROWS[name]
    system = built(folder) if name.startswith("rust") else STORE
    # Other workloads would show these lost writes first.
    words = ["register"] if name == "register" else []
    words += ["--system", str(system), "-o", f"bug={bug}", "--store", str(folder / "runs")]
    words += ["--budget", options.budget] if checkers else ["--seeds", options.control_seeds]
    began_s = time.monotonic()
    command = [
        sys.executable,
        "-m",
        "reprise.commands.cli",
        "search",
        "--json",
        "--quiet",
        "--jobs",
        "1",
    ]
    done = subprocess.run([*command, *words], cwd=ROOT, stdout=subprocess.PIPE, check=False)
    summary = json.loads(done.stdout.splitlines()[-1])
    failed = {
        checker for checker, verdict in summary["checkers"].items() if verdict["valid"] is False
    }
    right = checkers <= failed if checkers else summary["valid"] is True
    said = [found["what"].partition("\n")[0] for found in summary["evidence"][:1]]
    said += [line for line in summary.get("never", ()) if '"' in line]
    print(
        f"{name:10}{'right' if right else 'WRONG':7}{summary['seeds']:3} seeds",
        f"{time.monotonic() - began_s:4.0f} s  {'; '.join(said)}",
        flush=True,
    )
    return right


def main() -> int:
    """Search each row."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default=",".join(ROWS))
    parser.add_argument("--budget", default="10m")
    parser.add_argument("--control-seeds", default="8")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        rows = [is_right(name, options, Path(folder)) for name in options.only.split(",")]
    return 0 if all(rows) else 1


if __name__ == "__main__":
    sys.exit(main())
