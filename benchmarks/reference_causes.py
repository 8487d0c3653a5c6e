"""How many causes a night makes of one bug in the reference cluster, and of two.

    python benchmarks/reference_causes.py [--first 120] [--count 20] [--beside COMMIT]

The faults are those of reference_mutants.py. From number `--first` on, each gets a night of one
minute without shrinking, until `--count` of them were found. Those also get a night at `--beside`.

The found faults are then paired in their order, each with the next one that is in another module
and has other causes. A fault with which no operation succeeds gets no partner, since nothing can
show beside it. A pair *shows both* if its night has a cause of each fault, and these are two. It
then gets 20 s with the causes of either fault accepted, and must still show one of the other.

Two nights run at once. Each leaves its result and the text of its report's first card in the
folder `--out`, so the same command goes on after an interrupt.

A reader gets the cards of the first ten faults and the names of the cluster's files, and names one
file for each card. ``--answers FILE`` only scores a table such as ``{"120": "node/replica.py"}``.
"""

import argparse
import html
import json
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from other_commit import ROOT, checkout_of, program_of, variables_for
from reference_mutants import REFERENCE, Fault, drawn_faults

from reprise.harness.checkers.signature import Cause
from reprise.harness.history.operation import NEMESIS
from reprise.harness.store import open_run

AT_ONCE = 2
PAIRS = 5
PLAN = """
name = "night"
shrink = "0s"
accept = "known.txt"

[[entries]]
name = "registry"
search = "registry"
budget = "{budget_s}s"
scenario = {{ seed = 1 }}
"""


class Night(NamedTuple):
    """The exit code of a night, and the lines that accept each cause that has failed it."""

    exit_code: int
    causes: dict[str, list[str]]
    consequences: list[str]
    """The signatures that it lists inside the cards of its causes."""
    serves: bool
    """Whether an operation has succeeded in the run that it shows."""

    def is_source_of(self, signature: str, other: "Night") -> bool:
        """Return whether a cause of a pair comes from this night's fault, and not the `other`."""
        only_here = {*self.consequences} - {*other.causes, *other.consequences}
        return signature in self.causes or signature in only_here


def night(commit: str, faults: Sequence[Fault], file: Path, accepted: Sequence[str] = ()) -> Night:
    """Return the night of `commit` with these `faults`, which runs unless `file` has it."""
    if not file.exists():
        with checkout_of(commit) as checkout:
            for fault in faults:
                plant(fault, checkout)
            (checkout / "plan.toml").write_text(PLAN.format(budget_s=20 if accepted else 60))
            (checkout / "known.txt").write_text("".join(f"{line}\n" for line in accepted))
            done = subprocess.run(
                [*program_of(checkout), "nightly", "plan.toml", "--quiet"],
                cwd=checkout,
                env={**variables_for(checkout), "PYTHONDONTWRITEBYTECODE": ""},
                capture_output=True,
                check=False,
            )
            memory = json.loads((checkout / "store/memory/night/causes.json").read_text())
            examples = [cause["example"] for cause in memory["causes"] if cause["state"] == "new"]
            causes = {example["signature"]: example["accept_lines"] for example in examples}
            followers = [cause for example in examples for cause in example.get("consequences", ())]
            consequences = [Cause(**cause).words for cause in followers]
            serves = False
            for example in examples[:1]:
                [report] = checkout.glob(f"store/nights/night/*/runs/{example['run']}/report.html")
                file.with_suffix(".txt").write_text(first_card(report.read_text()))
                history = open_run(report.parent).read_history().operations
                serves = any(event.type == "ok" and event.process != NEMESIS for event in history)
        file.write_text(json.dumps(Night(done.returncode, causes, consequences, serves)))
    return Night(*json.loads(file.read_text()))


def plant(fault: Fault, checkout: Path) -> None:
    """Write the module with `fault`. It must be the one from which the fault was drawn."""
    file = checkout / REFERENCE / fault.module
    if file.read_bytes() != (ROOT / REFERENCE / fault.module).read_bytes():
        sys.exit(f"{fault.module} differs from that of the commit; commit it, or take another")
    file.write_bytes(fault.source)


def first_card(page: str) -> str:
    """Return the headline of a report and its first card, as text."""
    parts = re.findall(r'(?s)<p class="headline">.*?</p>|<article class="card".*?</article>', page)
    lines = html.unescape(re.sub(r"<[^>]*>", " ", "\n".join(parts[:2]))).splitlines()
    return "\n".join(" ".join(line.split()) for line in lines if line.strip())


def found_faults(first: int, count: int, out: Path) -> dict[int, Night]:
    """Return the nights of the first `count` faults that have a cause, and print every night."""
    faults, found = drawn_faults(), {}

    def tonight(number: int) -> Night:
        return night("HEAD", [faults[number]], out / f"HEAD-{number}.json")

    with ThreadPoolExecutor(AT_ONCE) as pool:
        for start in range(first, len(faults), AT_ONCE):
            numbers = range(start, min(start + AT_ONCE, len(faults)))
            for number, result in zip(numbers, pool.map(tonight, numbers), strict=True):
                place = f"{faults[number].module}:{faults[number].line}"
                print(number, place, f"exit code {result.exit_code}", *result.causes, sep=" | ")
                if result.causes:
                    found[number] = result
                if len(found) == count:
                    return found
    return found


def pairs_of(alone: dict[int, Night], faults: Sequence[Fault]) -> Iterator[tuple[int, int]]:
    """Yield each fault with the next unused one that is in another module and has other causes."""
    left = [number for number, result in alone.items() if result.serves]
    while left:
        first = left.pop(0)
        others = [
            other
            for other in left
            if faults[other].module != faults[first].module
            and alone[other].causes.keys().isdisjoint(alone[first].causes)
        ]
        if others:
            left.remove(others[0])
            yield first, others[0]


def pair_words(pair: tuple[int, int], alone: dict[int, Night], out: Path) -> str:
    """Return what the nights of two faults together have shown."""
    faults = [drawn_faults()[number] for number in pair]
    name = "-".join(map(str, pair))

    def outcome(result: Night, number: int, other: int) -> str:
        if any(alone[number].is_source_of(cause, alone[other]) for cause in result.causes):
            return f"shows {number}"
        if alone[number].causes.keys() & result.consequences:
            return f"HAS {number} AS A CONSEQUENCE"
        return f"NEVER MEETS {number}"

    together = night("HEAD", faults, out / f"pair-{name}.json")
    words = [f"pair {name}", outcome(together, *pair), outcome(together, *pair[::-1])]
    for accepted, other in (pair, pair[::-1]):
        lines = [line for entries in alone[accepted].causes.values() for line in entries]
        rest = night("HEAD", faults, out / f"pair-{name}-accepts-{accepted}.json", lines)
        shown = outcome(rest, other, accepted)
        words.append(f"accepting {accepted}: exit code {rest.exit_code}, {shown}")
    return " | ".join(words)


def print_counts(commit: str, nights: Sequence[Night]) -> None:
    """Print how many faults have made how many causes."""
    counts = Counter(len(result.causes) for result in nights)
    print(commit, *(f"{counts[causes]} with {causes}" for causes in sorted(counts)), sep=" | ")


def main() -> None:
    """Run the nights, and print their causes."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--first", type=int, default=120)
    parser.add_argument("--count", type=int, default=20)
    parser.add_argument("--beside", metavar="COMMIT")
    parser.add_argument("--out", type=Path, default=ROOT / "store" / "reference-causes")
    parser.add_argument("--answers", type=Path, metavar="FILE")
    options = parser.parse_args()
    out, beside, faults = options.out, options.beside, drawn_faults()
    if options.answers:
        answers = json.loads(options.answers.read_text())
        right = [number for number, file in answers.items() if faults[int(number)].module == file]
        print(f"{len(right)} of {len(answers)} right:", *right)
        return
    out.mkdir(parents=True, exist_ok=True)
    found = found_faults(options.first, options.count, out)
    print_counts("HEAD", [*found.values()])
    with ThreadPoolExecutor(AT_ONCE) as pool:
        pairs = [*pairs_of(found, faults)][:PAIRS]
        print(*pool.map(lambda pair: pair_words(pair, found, out), pairs), sep="\n")
        if beside:
            files = [out / f"{beside}-{number}.json" for number in found]
            planted = [[faults[number]] for number in found]
            print_counts(beside, [*pool.map(night, [beside] * len(files), planted, files)])


if __name__ == "__main__":
    main()
