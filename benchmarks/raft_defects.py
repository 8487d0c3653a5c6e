"""How many defects of a small Raft store the default search finds in three minutes each.

    python benchmarks/raft_defects.py [--only GROUP,DEFECT,none] [-- MORE OPTIONS]
    python benchmarks/raft_defects.py --aimed [--only DEFECT]
    python benchmarks/raft_defects.py --habit All [--only DEFECT,none]
    python benchmarks/raft_defects.py --two [--budget 10m] [--searches 3]

The store is examples/raft_store, and each defect is a subclass in raft_store/. The group ``known``
was known while the search was built. The group ``further`` is retold from public reports, and its
score is blind only as long as nobody tunes the search with it. The group ``real`` has four
crash-replay bugs of real stores, and ``operator`` eight reports that need an operator's work. Those
were chosen without knowledge of the faults, and get ``--budget 5m``. The group ``blind`` has two
mistakes each about late messages, hanging disks, members and repeated requests. A model that had
not seen the search has planted them. Each defect gets one default search in the world local, in
which no fault is named.

`scoring.py` has the rule for the score. After an interruption the same command goes on. The store
without a defect, ``none``, is searched last, once in each way in which the chosen defects were; the
exit code is 1 unless it passes.

``--aimed`` searches nothing, and proves that the further and the blind defects are real. It runs
the episode of each, which must be invalid with the defect, and valid without it.

``--habit`` gives the store these habits of tests/support/habits too, and two minutes for each
recovery. It searches only the group ``real``.

``--two`` gives the store two defects at once, whose only symptom is that replicas differ, and makes
one search with ``--keep-going``. It prints whether a run of each was kept; the exit code is 1 if
not. A node logs which of them it has met, and no checker reads that line.
"""

import argparse
import json
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

from benchmarks.scoring import add_options, score, score_schedules, searched  # noqa: E402 - needs the path
from reprise.harness.records.cause_groups import signature_of  # noqa: E402 - follows the above

EXAMPLE = ROOT / "examples" / "raft_store"
SOURCE = ROOT / "benchmarks" / "raft_store"
GROUPS = {
    group: tomllib.loads((SOURCE / f"{group}.toml").read_text())
    for group in ("known", "further", "real", "operator", "blind")
}
DEFECTS = {name: defect for group in GROUPS.values() for name, defect in group.items()}
WITH_HABITS = ROOT / "tests" / "support" / "habits" / "system.py"
TWO_DEFECTS = {
    "mark_outlasts_install": "the mark is behind the snapshot",
    "mark_before_snapshot": "the mark is ahead of the snapshot",
}
"""Each with the line that a node logs when it starts on what that defect has left."""
WITH_TWO = "+".join([*TWO_DEFECTS, "marks_only_count"])
VERDICTS = {0: "VALID", 1: "INVALID", 2: "UNKNOWN"}


def subject(defect: dict[str, Any]) -> tuple[object, ...]:
    """Return the words that say what is tested for an entry of a table, without its defect."""
    words: list[object] = [EXAMPLE / defect["promise"]] if "promise" in defect else []
    words += ["--system", SOURCE / defect.get("system", "system.py"), "--world", "local"]
    for key, value in defect.get("options", {}).items():
        words += ["-o", f"{key}={value if isinstance(value, str) else json.dumps(value)}"]
    return tuple(words)


def search_words(tested: tuple[object, ...], name: str) -> list[object]:
    """Return the words of the search of a `subject` with this defect."""
    return [*tested, "-o", f"defect={name}"]


def run_words(name: str) -> list[object]:
    """Return the words of a single run with this defect, which must name its workloads."""
    workloads = [] if "promise" in DEFECTS[name] else ["append+register+repeat+set"]
    return [*workloads, *search_words(subject(DEFECTS[name]), name)]


def scenario(aimed: dict[str, Any]) -> str:
    """Return the scenario for the table `aimed` of an entry of further.toml."""
    exact = aimed.get("exact", [])
    time_limit_s = 2.0 + max((fault["time_s"] for fault in exact), default=0)
    options = {"recovery_timeout_s": 8, **aimed.get("options", {})}
    steps = aimed["steps"] * aimed.get("repeat", 1)
    lines = [f'workload = "{aimed.get("workload", "register")}"', "seed = 1", "rate = 100.0"]
    lines += [f"time_limit_s = {time_limit_s}"]
    lines += [f"options.{key} = {json.dumps(value)}" for key, value in options.items()]
    lines += ["[[faults]]", 'f = "episode"', f"value.steps = {json.dumps(steps)}"]
    lines += ['when = { kind = "at", time_s = 1.5 }']
    for fault in exact:
        lines += ["[[faults]]", f'f = "{fault["f"]}"', f'targets = ["{fault["target"]}"]']
        lines += [f'when = {{ kind = "at", time_s = {fault["time_s"]} }}']
        lines += [
            f"value.{key} = {json.dumps(value)}" for key, value in fault.get("value", {}).items()
        ]
    return "\n".join(lines) + "\n"


def is_real(name: str, given: argparse.Namespace) -> bool:
    """Run the aimed episode with and without the defect, and print both verdicts."""
    folder = given.store / "aimed" / name
    folder.mkdir(parents=True, exist_ok=True)
    file = folder / "scenario.toml"
    file.write_text(scenario(DEFECTS[name]["aimed"]))
    command = [given.reprise, "run", "--scenario", file, *subject(DEFECTS[name]), "--store", folder]
    verdicts = []
    for defect in (name, "none"):
        words = [*command, "-o", f"defect={defect}"]
        done = subprocess.run(words, capture_output=True, text=True, check=False)
        (folder / f"{defect}.txt").write_text(done.stdout + done.stderr)
        verdicts.append(VERDICTS.get(done.returncode, f"no verdict: {done.stderr[-200:]}"))
    print(f"{name:35}{verdicts[0]}; without the defect: {verdicts[1]}", flush=True)
    return verdicts == ["INVALID", "VALID"]


def twin_passes(names: list[str], given: argparse.Namespace) -> bool:
    """Search the correct store in each way in which these defects are, and print the verdicts."""
    verdicts = []
    for tested in dict.fromkeys(subject(DEFECTS[name]) for name in names):
        result = searched("none", search_words(tested, "none"), given, 0, given.budget)
        files = ", ".join(word.name for word in tested if isinstance(word, Path))
        print(f"without a defect ({files}): valid={result['valid']}", flush=True)
        verdicts.append(result["valid"])
    return all(verdict is True for verdict in verdicts)


def with_habits(names: list[str], given: argparse.Namespace, *, twin: bool) -> bool:
    """Search the store with its habits for each defect; return whether the `twin` passes."""
    words = ["--system", WITH_HABITS, "-o", f"habit={given.habit}", "-o", "recovery_timeout_s=120"]
    if names:
        score({name: [*words, "-o", f"defect={name}"] for name in names}, given)
    if not twin:
        return True
    result = searched("none", words, given, 0, given.budget)
    waits = result.get("crash_states", {}).get("waited_out")
    print(f"without a defect: valid={result['valid']}; waited out: {waits or 'nothing'}")
    return result["valid"] is True and not waits


def defects_met(run: str) -> list[str]:
    """Return those of `TWO_DEFECTS` that the logs of a stored run show."""
    logs = "".join(log.read_text() for log in Path(run).glob("nodes/*/*.log"))
    return [name for name, line in TWO_DEFECTS.items() if line in logs]


def keeps_a_run_of_each(given: argparse.Namespace, number: int) -> bool:
    """Search the store with two defects, and print which run that the result names shows which."""
    words = [*search_words(subject({}), WITH_TWO), "--keep-going"]
    result = searched("two", words, given, number, given.budget)
    causes = [cause for cause in result.get("causes", ()) if cause["valid"] is False]
    runs = []
    for cause in causes:
        windows = cause.get("windows", ())
        print(f"{signature_of(cause).words}; windows: {len(windows)}")
        runs += [named["run"] for named in (cause, *windows) if named["run"]]
    # A run that has met both shows neither apart.
    kept = {
        name: next((run for run in runs if defects_met(run) == [name]), "") for name in TWO_DEFECTS
    }
    for name, run in kept.items():
        print(f"{name:35}{run or 'no run was kept'}")
    has_each = all(kept.values())
    print(result.get("error") or f"a run of each was kept: {'yes' if has_each else 'no'}")
    return has_each


def main() -> int:
    """Search each defect and then the correct store, or run the aimed episodes."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", help="these groups or defects, with none for the correct store")
    parser.add_argument("--aimed", action="store_true", help="run the aimed episodes instead")
    parser.add_argument("--habit", help="give the store these habits, joined by +")
    parser.add_argument("--two", action="store_true", help="search two defects at once instead")
    add_options(parser, budget="3m", store="store/raft-defects")
    parser.set_defaults(searches=1, long_budget="0")
    given = parser.parse_args()
    if given.two:
        kept = sum(keeps_a_run_of_each(given, number) for number in range(given.searches))
        return 0 if kept == given.searches else 1
    asked = given.only.split(",") if given.only else [*GROUPS, "none"]
    if unknown := [name for name in asked if name not in (*GROUPS, *DEFECTS, "none")]:
        parser.error(f"there is no group or defect {', '.join(unknown)}")
    chosen = {
        group: [name for name in table if group in asked or name in asked]
        for group, table in GROUPS.items()
    }
    if given.habit:
        return 0 if with_habits(chosen["real"], given, twin="none" in asked) else 1
    if given.aimed:
        names = [name for name in chosen["further"] + chosen["blind"] if "aimed" in DEFECTS[name]]
        if not names:
            parser.error("only further and blind defects have aimed episodes")
        right = sum(is_real(name, given) for name in names)
        print(f"{right} of {len(names)} aimed episodes are right")
        return 0 if right == len(names) else 1
    for group, names in chosen.items():
        if names:
            print(f"The {group} defects:", flush=True)
            score({name: search_words(subject(DEFECTS[name]), name) for name in names}, given)
            score_schedules({name: run_words(name) for name in names}, given)
    if "none" not in asked:
        return 0
    defects = [name for names in chosen.values() for name in names]
    return 0 if twin_passes(defects or [*DEFECTS], given) else 1


if __name__ == "__main__":
    sys.exit(main())
