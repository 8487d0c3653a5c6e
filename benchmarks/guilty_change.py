"""Whether an unattended night names the commit and the hunk of a mistake, and then its fix.

    python benchmarks/guilty_change.py FOLDER [--only known,blind,MISTAKE]

Each mistake of guilty_changes/ is committed among eight harmless commits, and together with five
harmless changes. These rename local variables. One night has passed before. The next night is
right if it has one card, with that commit, and with hunks of the mistake alone. It is wrong if any
cause names another commit or hunk, and otherwise it is a miss. The mistake is then reverted, and
the third night must call all causes fixed.

After an interruption the same command goes on. FOLDER keeps the nights of each mistake.
"""

import argparse
import ast
import json
import os
import shutil
import subprocess
import sys
import time
import tomllib
from pathlib import Path
from random import Random
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
GROUPS = {
    group: tomllib.loads((ROOT / f"benchmarks/guilty_changes/{group}.toml").read_text())
    for group in ("known", "blind")
}
ENTRIES = {
    "cluster": 'search = "registry"\nscenario = { options = { stress_disks = true } }',
    "real nodes": """run = "registry"
worlds = ["local"]
scenario = { time_limit_s = 4.0, nemesis = ["power"], options = { durability = "data" } }""",
    "store": """search = "register"
worlds = ["local"]
scenario = { system = "./examples/raft_store/system.py" }""",
}
PLAN = """name = "night"
shrink = "3m"  # as in the plan that `reprise new` writes
[[entries]]
name = "{name}"
budget = "1m"
{entry}
"""
STORE = "examples/raft_store"
HARMLESS_COMMITS, HARMLESS_CHANGES = 8, 5
Mistake = dict[str, str]


def git(clone: Path, *words: str) -> str:
    """Run git in the clone."""
    who = ["-c", "user.name=benchmark", "-c", "user.email=benchmark@localhost"]
    return subprocess.check_output(["git", *who, *words], cwd=clone, text=True).strip()


def night(clone: Path, program: str, store: Path) -> dict[str, Any]:
    """Run a night of the program in the clone, and return its results and the time it took."""
    (clone / "plan.toml").write_text(PLAN.format(name=program, entry=ENTRIES[program]))
    command = [
        sys.executable,
        "-P",
        "-m",
        "reprise.commands.cli",
        "nightly",
        "plan.toml",
        "--store",
        store,
    ]
    with store.with_suffix(".txt").open("a") as log:
        variables = {**os.environ, **({} if program == "store" else {"PYTHONPATH": f"{clone}/src"})}
        code = subprocess.call(command, cwd=clone, env=variables, stdout=log, stderr=log)
    folder = max(store.glob("nights/night/2*"))
    # The rates of the new causes are the last thing that the entry measures.
    before_s = max(file.stat().st_mtime for file in folder.glob("steps/0/causes-*.json"))
    results = json.loads((folder / "results.json").read_text())
    return {**results, "exit": code, "after_entry_s": time.time() - before_s}


def replace_lines(clone: Path, mistake: Mistake, old: str, new: str) -> None:
    """Plant a mistake, or with the two keys swapped, revert it."""
    file = clone / mistake["file"]
    for prefix in ("", "import_"):
        if prefix + old in mistake:
            if file.read_text().count(mistake[prefix + old]) != 1:
                sys.exit(f"{file} has changed; update its mistake: {mistake['subject']}")
            file.write_text(file.read_text().replace(mistake[prefix + old], mistake[prefix + new]))


def rename_a_local(file: Path, spared: range, random: Random) -> bool:
    """Rename a variable in one function without `spared` lines; return whether there is one."""
    lines = file.read_bytes().splitlines(keepends=True)
    choices = []
    for function in ast.walk(ast.parse(file.read_text())):
        if not isinstance(function, ast.FunctionDef):
            continue
        nodes = [*ast.walk(function)]
        is_nested = function.col_offset > 4 or any(
            isinstance(n, ast.Nonlocal | ast.Global) for n in nodes
        )
        if is_nested or (function.lineno <= spared.stop and spared.start <= function.end_lineno):
            continue
        names = [node for node in nodes if isinstance(node, ast.Name)]
        own = {node.id for node in names if isinstance(node.ctx, ast.Store)}
        own -= {node.arg for node in nodes if isinstance(node, ast.arg)}
        own -= {node.name for node in nodes if isinstance(node, ast.ExceptHandler | ast.MatchAs)}
        own -= {
            n.id for s in nodes if isinstance(s, ast.JoinedStr) for n in ast.walk(s) if n in names
        }
        fresh = sorted(name for name in own if f"the_{name}" not in {node.id for node in names})
        choices += [[node for node in names if node.id == name] for name in fresh]
    for node in sorted(random.choice(choices or [[]]), key=lambda node: -node.col_offset):
        line = lines[node.lineno - 1]
        lines[node.lineno - 1] = line[: node.col_offset] + b"the_" + line[node.col_offset :]
    file.write_bytes(b"".join(lines))
    return bool(choices)


def harmless_changes(clone: Path, mistake: Mistake, random: Random) -> None:
    """Change the file of the mistake, and others of its program."""
    own = clone / mistake["file"]
    top = own.parent if mistake["program"] == "store" else clone / "cluster/reference"
    others = sorted(path for path in top.rglob("*.py") if path != own and "bugs" not in path.parts)
    text = own.read_text()
    part = mistake["new"] if mistake["new"] and mistake["new"] in text else mistake["old"]
    first = text.partition(part)[0].count("\n") + 1
    changed = int(rename_a_local(own, range(first, first + part.count("\n") + 1), random))
    for file in random.sample(others, len(others)):
        if changed < HARMLESS_CHANGES:
            changed += rename_a_local(file, range(0), random)


def make_history(clone: Path, name: str, mistake: Mistake) -> tuple[str, list[str]]:
    """Return the guilty commit, and the places at which the hunks of the mistake begin."""
    random = Random(name)  # noqa: S311 - no secret
    place, guilty, hunks = random.randrange(HARMLESS_COMMITS + 1), "", []
    for number in range(HARMLESS_COMMITS + 1):
        harmless_changes(clone, mistake, random)
        if number == place:
            git(clone, "add", "-u")
            replace_lines(clone, mistake, "old", "new")
            heads = [line for line in git(clone, "diff", "-U0").split("\n") if line[:2] == "@@"]
            for first, _, count in (head.split()[2].partition(",") for head in heads):
                hunks.append(f"{mistake['file']}:{int(first) + (count == '0')}")
        git(clone, "commit", "-qam", mistake["subject"] if number == place else "Rename locals")
        guilty = git(clone, "rev-parse", "HEAD") if number == place else guilty
    return guilty, hunks


def outcome(red: dict[str, Any], guilty: str, hunks: list[str]) -> str:
    """Judge the night that has the mistake."""
    causes = [cause for cause in red["causes"] if cause["fails_night"]]
    results = [cause["bisection"] for cause in causes if cause["bisection"]]
    cures = [
        result["cure"] for result in results if result["cure"] and result["cure"]["end"] == "found"
    ]
    named = {f"{hunk['file']}:{hunk['first']}" for cure in cures for hunk in cure["hunks"]}
    if {result["commit"] for result in results} - {None, guilty} or named - {*hunks}:
        return "WRONG"
    if not causes:
        return "missed: the night has no cause"
    cards = len({cause["card"] for cause in causes})
    if not named or cards > 1:
        return f"missed: {cards} cards, {len(named)} hunks"
    return "right"


def good_clone(folder: Path, program: str) -> Path:
    """Return a repository without any mistake. The example store gets its own, like a user's."""
    clone = folder / ("store" if program == "store" else "clone")
    if not clone.exists():
        if program == "store":
            shutil.copytree(
                ROOT / STORE, clone / STORE, ignore=shutil.ignore_patterns("__pycache__")
            )
            git(clone, "init", "-qb", "main")
            git(clone, "add", ".")
            git(clone, "commit", "-qm", "Begin")
        else:
            git(ROOT, "clone", "-q", ".", str(clone))
        git(clone, "tag", "good")
    git(clone, "reset", "-q", "--hard", "good")
    return clone


def measure(folder: Path, name: str, mistake: Mistake) -> dict[str, Any]:
    """Run the nights of one mistake."""
    program = mistake["program"]
    clone = good_clone(folder, program)
    green = folder / f"green {program}"
    if not green.exists() and night(clone, program, green)["exit"]:
        shutil.rmtree(green)
        sys.exit(f"the night without a mistake has not passed; see {green}.txt")
    shutil.rmtree(folder / name, ignore_errors=True)
    store = shutil.copytree(green, folder / name, symlinks=True)
    guilty, hunks = make_history(clone, name, mistake)
    red = night(clone, program, store)
    row = {"outcome": outcome(red, guilty, hunks), "causes": len(red["causes"]), "fixed": None}
    if red["causes"]:
        replace_lines(clone, mistake, "new", "old")
        git(clone, "commit", "-qam", "Revert the mistake")
        after = night(clone, program, store)
        row["fixed"] = {cause["state"] for cause in after["causes"]} == {"fixed"}
    git(clone, "tag", "-f", name)
    return {**row, "bisected_s": round(red["after_entry_s"])}


def main() -> None:
    """Measure each mistake that has no result yet, and print all."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--only", default="known,blind", help="these groups or mistakes")
    given = parser.parse_args()
    folder, asked = given.folder.resolve(), given.only.split(",")
    for group, mistakes in GROUPS.items():
        rows = []
        for name in (name for name in mistakes if group in asked or name in asked):
            file = folder / f"{name}.json"
            if not file.exists():
                file.write_text(json.dumps(measure(folder, name, mistakes[name])))
            rows.append(json.loads(file.read_text()))
            print(f"{name:20}{rows[-1]}", flush=True)
        if rows:
            right = sum(row["outcome"] == "right" for row in rows)
            fixed = sum(row["fixed"] is True for row in rows)
            print(f"{group}: {right} of {len(rows)} are right, and {fixed} were then called fixed")


if __name__ == "__main__":
    main()
