"""How many mistakes in a Raft store in Rust the default search finds, with and without events.

    python benchmarks/raft_rs_mistakes.py [--only NAME,NAME] [--build-only] [-- MORE OPTIONS]

The store is examples/raft_rs. The mistakes are edits of it or of the crate raft, by models that had
not seen the rules. By default those of raft_rs/blind.toml are searched. Their score is blind only
as long as nobody tunes the search with them, as was done with those of ``--only known``. Each is
built twice with cargo: as it is, and so that it prints no events.

The rule of scoring was fixed before the first search. Each binary gets one default search of one
minute in the world local, all with the same seed. A mistake is found if the verdict is invalid,
whatever the cause; all else is a miss, also a search without a verdict. The time to a finding is
that of the whole command, and a miss counts as the whole budget. The score of each way is the
number found, and the median time over all mistakes. The correct store, ``none``, is searched last
in both ways; the exit code is 1 unless it passes, and then the score does not count.

After an interruption the same command goes on. After a change of any code, delete the store.
"""

import argparse
import json
import re
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import median
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

from benchmarks.scoring import add_options, score_schedules, searched  # noqa: E402 - needs the path

EXAMPLE = ROOT / "examples" / "raft_rs"
GROUPS = {
    group: tomllib.loads((ROOT / "benchmarks" / "raft_rs" / f"{group}.toml").read_text())
    for group in ("blind", "known")
}
MISTAKES = GROUPS["blind"] | GROUPS["known"]
PROGRAM = "raft-rs-store"
PATCH = '\n[patch.crates-io]\nraft = { path = "raft" }\n'
SILENCE = {
    "file": "src/events.rs",
    "old": "use crate::logger::print;",
    "new": "fn print(_: impl std::fmt::Display) {}",
}
# The edits of a way are made on top of those of the way before it.
WAYS: dict[str, list[dict[str, str]]] = {"with-events": [], "without-events": [SILENCE]}
UNITS_S = {"": 1, "s": 1, "m": 60, "h": 3600}


def crate_source() -> Path:
    """Return the folder of the crate raft that the example is built with."""
    command = ["cargo", "metadata", "--locked", "--format-version", "1"]
    done = subprocess.run(command, cwd=EXAMPLE, stdout=subprocess.PIPE, check=True)
    (crate,) = (found for found in json.loads(done.stdout)["packages"] if found["name"] == "raft")
    return Path(crate["manifest_path"]).parent


def copy_afresh(source: Path, copy: Path) -> None:
    """Copy sources with new times, or cargo would take the build of another copy for theirs."""
    ignore = shutil.ignore_patterns("target", "__pycache__")
    shutil.copytree(source, copy, ignore=ignore, copy_function=shutil.copyfile)


def make_edits(folder: Path, edits: Sequence[Mapping[str, str]]) -> None:
    """Replace the one occurrence of each `old`."""
    for edit in edits:
        file = folder / edit["file"]
        text = file.read_text()
        if (count := text.count(edit["old"])) != 1:
            sys.exit(f"{file} has this {count} times, and must have it once:\n{edit['old']}")
        file.write_text(text.replace(edit["old"], edit["new"]))


def binary(name: str, way: str, store: Path) -> Path:
    """Return the place of a finished build."""
    return store / "binaries" / name / way / PROGRAM


def build(name: str, store: Path) -> None:
    """Build the store with this mistake in both ways, unless that is done."""
    if all(binary(name, way, store).exists() for way in WAYS):
        return
    work, target = store / "sources" / name, store / "target"
    edits = [] if name == "none" else MISTAKES[name]["edits"]
    if work.exists():
        shutil.rmtree(work)
    copy_afresh(EXAMPLE, work)
    if any(edit["file"].startswith("raft/") for edit in edits):
        copy_afresh(crate_source(), work / "raft")
        with (work / "Cargo.toml").open("a") as manifest:
            manifest.write(PATCH)
    make_edits(work, edits)
    for way, more in WAYS.items():
        make_edits(work, more)
        command = ["cargo", "build", "--release", "--target-dir", str(target)]
        done = subprocess.run(command, cwd=work, capture_output=True, text=True, check=False)
        if done.returncode:
            sys.exit(f"{name} does not build:\n{done.stderr}")
        place = binary(name, way, store)
        place.parent.mkdir(parents=True, exist_ok=True)
        (target / "release" / PROGRAM).replace(place)


def outcome(result: Mapping[str, Any], name: str) -> str:
    """Say how a search has ended."""
    if result["valid"] is False:
        first = result["evidence"][0]
        cause = f"{first['checker']}: {first['what']}".splitlines()[0][:110]
        word = "invalid" if name == "none" else "found"
        return f"{word} after {result['took_s']:.0f} s; {cause}"
    if result["valid"] is True:
        return "valid" if name == "none" else "missed"
    reason = "unknown" if result["valid"] else f"no verdict: {result['error'][-200:]}"
    return reason if name == "none" else f"missed; {reason}"


def subject(name: str, way: str, store: Path) -> list[object]:
    """Return the words that say what is tested."""
    program = f"binary={binary(name, way, store)}"
    return ["--system", EXAMPLE / "system.py", "--world", "local", "-o", program]


def search_both(name: str, given: argparse.Namespace) -> dict[str, dict[str, Any]]:
    """Search both binaries of a mistake, print its row, and return the result of each way."""
    results = {}
    for way in WAYS:
        words = subject(name, way, given.store)
        results[way] = searched(f"{name}/{way}", words, given, 0, given.budget)
    cells = [f"{way}: {outcome(result, name)}" for way, result in results.items()]
    print(f"{name:37}{' | '.join(cells)}", flush=True)
    return results


def total(results: Sequence[Mapping[str, Any]], budget_s: float) -> str:
    """Return the score of one way."""
    finds = [result["took_s"] for result in results if result["valid"] is False]
    times = finds + [budget_s] * (len(results) - len(finds))
    return f"{len(finds)} of {len(results)} found; median {median(times):.0f} s"


def main() -> int:
    """Build all binaries, and search each mistake and then the correct store."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--only", default="blind,none", help="these groups or mistakes; none is the correct store"
    )
    parser.add_argument("--build-only", action="store_true", help="search nothing")
    add_options(parser, budget="1m", store="store/raft-rs-mistakes")
    parser.set_defaults(searches=1, long_budget="0")
    given = parser.parse_args()
    given.store = given.store.resolve()
    known = [*MISTAKES, "none"]
    asked = [name for word in given.only.split(",") for name in GROUPS.get(word, [word])]
    if unknown := [name for name in asked if name not in known]:
        parser.error(f"there is no mistake {', '.join(unknown)}")
    if (given.searches, given.long_budget) != (1, "0"):
        parser.error("the rule of scoring gives each binary one search")
    if not (budget := re.fullmatch(r"(\d+(?:\.\d+)?)([smh]?)", given.budget)):
        parser.error("give a budget such as 15s or 1m")
    for name in asked:
        build(name, given.store)
    if given.build_only:
        return 0
    rows = [search_both(name, given) for name in MISTAKES if name in asked]
    twin = search_both("none", given) if "none" in asked else {}
    if rows:
        budget_s = float(budget[1]) * UNITS_S[budget[2]]
        for way in WAYS:
            print(f"{way}: {total([row[way] for row in rows], budget_s)}")
    runs = {
        f"{name}/{way}": ["append+register+set", *subject(name, way, given.store)]
        for name in MISTAKES
        if name in asked
        for way in WAYS
    }
    score_schedules(runs, given)
    return 0 if all(result["valid"] is True for result in twin.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
