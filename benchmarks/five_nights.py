"""Whether nights count bugs rightly while these come and go, and the guard stops their return.

    python benchmarks/five_nights.py FOLDER [--only cluster,store] [--no-guard]

five_nights.toml has three mistakes for each program, and harmless changes. After a green night,
`STORY` commits these mistakes among the harmless changes. The rules of the score:

* A mistake is *counted rightly* if each night that has it lists exactly one open bug with its
  commit, and no open bug that has another commit or none.
* It is *fixed in time* if the night of its fix, or the next, calls its bug fixed with all symptoms.
* A night *blames wrongly* if a bug that it has seen has a commit whose mistake is not there.
* The guard must exit with 0 for each harmless change after the fourth night, whose commit has an
  open bug. After the last night, it must exit with 1 within two minutes for each mistake that is
  made again.

FOLDER keeps the repository and the nights of each program.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import time
import tomllib
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
CHANGES = tomllib.loads((ROOT / "benchmarks/five_nights.toml").read_text())
STORE = "examples/raft_store"
ENTRY = '[[entries]]\nname = "{name}"\nsearch = {search}\nbudget = "{budget}"\n'
PLANS = {
    "cluster": 'name = "night"\nshrink = "15s"\nbisect = "7m"\n'
    + "".join(
        ENTRY.format(name=name, search=f'"{name}"', budget="15s")
        for name in ("registry", "lifecycle", "register")
    ),
    "store": 'name = "night"\n'
    + ENTRY.format(name="store", search="true", budget="70s")
    + f'worlds = ["sim"]\nscenario = {{ system = "./{STORE}/system.py" }}\n',
}
STORY = (
    (("make", 0), ("make", 1)),
    (("make", 2), ("revert", 0)),
    (("fix", 1),),
    (("fix", 2), ("make", 0)),
    (("fix", 0),),
)
"""What happens to which mistake before each night."""
GUARD_S = 120
NIGHTS_BEFORE_HARMLESS_CHANGES = 4
Change = dict[str, Any]


class Repository:
    """One program with its history and its nights."""

    def __init__(self, folder: Path, program: str) -> None:
        self.folder, self.program = folder / program, program
        shutil.rmtree(self.folder, ignore_errors=True)
        if program == "store":
            unwanted = shutil.ignore_patterns("__pycache__")
            shutil.copytree(ROOT / STORE, self.folder / STORE, ignore=unwanted)
            self.git("init", "-qb", "main")
            self.git("add", ".")
            self.git("commit", "-qm", "Begin")
        else:
            subprocess.run(["git", "clone", "-q", ROOT, self.folder], check=True)
        (self.folder / "plan.toml").write_text(PLANS[program])

    def git(self, *words: str) -> str:
        """Return what git prints."""
        who = ["-c", "user.name=benchmark", "-c", "user.email=benchmark@localhost"]
        return subprocess.check_output(["git", *who, *words], cwd=self.folder, text=True).strip()

    def commit(self, subject: str, edits: list[Change]) -> str:
        """Make these edits, and return their commit."""
        for edit in edits:
            file = self.folder / edit["file"]
            if file.read_text().count(edit["old"]) != 1:
                sys.exit(f"{edit['file']} has changed; update five_nights.toml: {subject}")
            file.write_text(file.read_text().replace(edit["old"], edit["new"]))
        self.git("commit", "-qam", subject)
        return self.git("rev-parse", "HEAD")

    def reprise(self, *words: str) -> tuple[int, float]:
        """Return the exit code and the seconds of a command, whose output goes to a log."""
        own_code = {} if self.program == "store" else {"PYTHONPATH": f"{self.folder}/src"}
        command = [sys.executable, "-P", "-m", "reprise.commands.cli", *words]
        began_s = time.monotonic()
        with self.folder.with_suffix(".txt").open("a") as log:
            code = subprocess.call(
                command, cwd=self.folder, env=os.environ | own_code, stdout=log, stderr=log
            )
        return code, time.monotonic() - began_s

    def night(self) -> dict[str, Any]:
        """Run a night, print its bugs, and return its results."""
        _, took_s = self.reprise("nightly", "plan.toml")
        folder = max(self.folder.glob("store/nights/night/2*"))
        results = json.loads((folder / "results.json").read_text())
        print(f"{self.program}: {folder.name}, {took_s:.0f} s")
        for bug in (bug for bug in results["bugs"] if not bug["is_history"]):
            subject = bug["blame"]["subject"] if bug["blame"] else "no commit"
            print(f"  {bug['state']:6}{bug['name']:14}{len(bug['causes'])} symptoms; {subject}")
        sys.stdout.flush()
        return results


def undone(edits: list[Change]) -> list[Change]:
    """Return the edits that take these back."""
    return [{**edit, "old": edit["new"], "new": edit["old"]} for edit in reversed(edits)]


def blamed(bug: dict[str, Any]) -> str:
    """Return the commit of a bug; empty without one."""
    return bug["blame"]["commit"] if bug["blame"] else ""


def is_fixed(results: dict[str, Any], commit: str) -> bool:
    """Return whether a night has bugs with this commit, and calls all their symptoms fixed."""
    names = {bug["name"]: bug["state"] for bug in results["bugs"] if blamed(bug) == commit}
    states = [cause["state"] for cause in results["causes"] if cause["bug"] in names]
    return {*names.values(), *states} == {"fixed"}


def live_through_nights(
    repository: Repository,
    mistakes: list[Change],
    harmless: list[Change],
    pull_requests: list[Change],
) -> None:
    """Play `STORY`, and print its score."""
    if repository.night()["bugs"]:
        sys.exit("the night without a mistake has found a bug")
    present: dict[int, str] = {}
    ends: list[tuple[int, str, int]] = []
    miscounted, wrong_blames, nights, commits = set(), 0, [], []
    unused = iter(harmless)
    for steps in STORY:
        for step, number in steps:
            if change := next(unused, None):
                repository.commit(change["subject"], change["edits"])
            mistake = mistakes[number]
            if step == "make":
                present[number] = repository.commit(mistake["subject"], mistake["edits"])
                commits.append(present[number])
                continue
            edits = undone(mistake["edits"]) if step == "revert" else mistake["fix"]
            repository.commit(f"{step.capitalize()}: {mistake['subject']}", edits)
            ends.append((number, present.pop(number), len(nights)))
        nights.append(results := repository.night())
        failing = [bug for bug in results["bugs"] if bug["fails_night"]]
        seen = {cause["bug"] for cause in results["causes"] if cause["seen_tonight"]}
        is_extra = any(blamed(bug) not in commits for bug in failing)
        for number, commit in present.items():
            if is_extra or [*map(blamed, failing)].count(commit) != 1:
                miscounted.add(number)
        guilty = ("", *present.values())
        wrong_blames += any(bug["name"] in seen and blamed(bug) not in guilty for bug in failing)
        if len(nights) == NIGHTS_BEFORE_HARMLESS_CHANGES:
            for change in pull_requests:
                try_guard(repository, change["subject"], change["edits"], 0)
    if any(bug["fails_night"] for bug in nights[-1]["bugs"]):
        nights.append(repository.night())
    for number, mistake in enumerate(mistakes):
        in_time = all(
            any(is_fixed(results, commit) for results in nights[night : night + 2])
            for other, commit, night in ends
            if other == number
        )
        counted = "counted wrongly" if number in miscounted else "counted rightly"
        print(f"{mistake['subject']}: {counted}; {'' if in_time else 'not '}fixed in time")
    print(f"{repository.program}: {wrong_blames} nights have blamed wrongly", flush=True)


def try_guard(repository: Repository, subject: str, edits: list[Change], expected: int) -> None:
    """Print whether the guard gives a change the `expected` exit code, and drop that change."""
    base = repository.git("rev-parse", "HEAD")
    repository.commit(subject, edits)
    code, took_s = repository.reprise("guard", "plan.toml", "--base", base)
    is_right = code == expected and (not expected or took_s <= GUARD_S)
    verdict = "right" if is_right else "WRONG"
    print(f"guard {verdict}: {code} in {took_s:.0f} s; {subject}", flush=True)
    repository.git("reset", "-q", "--hard", base)


def main() -> None:
    """Score each program."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--only", default="cluster,store", help="these programs")
    parser.add_argument("--no-guard", action="store_true", help="only the nights")
    given = parser.parse_args()
    given.folder.mkdir(parents=True, exist_ok=True)
    for program in given.only.split(","):
        changes, repository = CHANGES[program], Repository(given.folder.resolve(), program)
        pull_requests = [] if given.no_guard else changes["pull_requests"]
        live_through_nights(repository, changes["mistakes"], changes["harmless"], pull_requests)
        for mistake in [] if given.no_guard else changes["mistakes"]:
            try_guard(repository, mistake["subject"], undone(mistake["fix"]), 1)


if __name__ == "__main__":
    main()
