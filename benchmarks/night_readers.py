"""Whether the pages of a night lead a reader to a mistake in the reference cluster.

    python benchmarks/night_readers.py prepare FOLDER [--budget 30s]
    python benchmarks/night_readers.py score ANSWERS.json

`prepare` clones this checkout, and runs one night that passes. For each mistake of
night_mistakes.toml it then makes five commits, four of them harmless, and runs the next night. A
reader gets only the pages in ``FOLDER/pages``, which has the cases that the night has caught.

The answers are like ``{"case-1": {"guarantee": "synced writes survived", "function": "commit"}}``.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from random import Random

ROOT = Path(__file__).resolve().parents[1]
EDITS = tomllib.loads((ROOT / "benchmarks/night_mistakes.toml").read_text())
CASES = {f"case-{number}": mistake for number, mistake in enumerate(EDITS["mistakes"], 1)}
PLAN = """name = "cluster"
shrink = "10s"
[[entries]]
name = "crash-replay"
search = "registry"
budget = "{budget}"
"""


def git(clone: Path, *words: str) -> None:
    """Run git in the clone."""
    who = ["-c", "user.name=benchmark", "-c", "user.email=benchmark@localhost"]
    subprocess.run(["git", *who, *words], cwd=clone, check=True, capture_output=True)


def night(clone: Path, store: Path) -> int:
    """Run a night with the code of the clone, and return its exit code."""
    command = [
        sys.executable,
        "-P",
        "-m",
        "reprise.commands.cli",
        "nightly",
        "plan.toml",
        "--quiet",
    ]
    with store.with_suffix(".txt").open("w") as log:
        variables = {**os.environ, "PYTHONPATH": f"{clone}/src"}
        return subprocess.call([*command, f"--store={store}"], cwd=clone, env=variables, stdout=log)


def commit(clone: Path, edit: dict[str, str]) -> None:
    """Commit one edit."""
    file = clone / "cluster/reference" / edit["file"]
    if file.read_text().count(edit["old"]) != 1:
        sys.exit(f"{edit['file']} has changed; update night_mistakes.toml: {edit['old']}")
    file.write_text(file.read_text().replace(edit["old"], edit["new"]))
    git(clone, "commit", "-am", edit["subject"])


def prepare(folder: Path, budget: str) -> None:
    """Run all nights, and copy the pages of those that fail."""
    clone = folder / "clone"
    git(ROOT, "clone", ".", str(clone))
    git(clone, "tag", "good")
    (clone / "plan.toml").write_text(PLAN.format(budget=budget))
    if night(clone, folder / "good"):
        sys.exit(f"the night without a mistake has not passed; see {folder}/good.txt")
    for case, mistake in CASES.items():
        git(clone, "reset", "--hard", "good")
        random = Random(case)  # noqa: S311 - no secret
        for edit in random.sample([mistake, *random.sample(EDITS["harmless"], 4)], 5):
            commit(clone, edit)
        store = shutil.copytree(folder / "good", folder / case, symlinks=True)
        is_caught = night(clone, store) == 1
        print(f"{case}: {'caught' if is_caught else 'missed'}", flush=True)
        newest = max(store.glob("nights/cluster/2*"))
        for page in newest.rglob("*.html") if is_caught else ():
            copy = folder / "pages" / case / page.relative_to(newest)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(page, copy)


def score(answers: dict[str, dict[str, str]]) -> None:
    """Print how many answers are right."""
    guarantees = sum(
        any(word in answer["guarantee"] for word in CASES[case]["guarantees"])
        for case, answer in answers.items()
    )
    functions = sum(
        answer["function"] == CASES[case]["function"] for case, answer in answers.items()
    )
    print(f"of {len(answers)} caught: {guarantees} guarantees and {functions} functions are right")


def main() -> None:
    """Prepare or score."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("job", choices=["prepare", "score"])
    parser.add_argument("path", type=Path)
    parser.add_argument("--budget", default="30s", help="of each night")
    given = parser.parse_args()
    if given.job == "prepare":
        prepare(given.path.resolve(), given.budget)
    else:
        score(json.loads(given.path.read_text()))


if __name__ == "__main__":
    main()
