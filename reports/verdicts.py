"""The top of a run's report: its headline, the *stimuli* (events that a run must have had for its
pass to count), and the commands that repeat and shrink it.

The headline of a failed run is its first finding, in the words of the checker that made it.
"""

import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from reprise.cluster.command_name import REPRISE, as_called
from reprise.cluster.node_names import first_service
from reprise.harness.checkers.finding_order import after_meaning
from reprise.harness.records.run_names import from_name_on
from reprise.harness.run_result import RunResult
from reprise.harness.verdict import OWN, Stimulus
from reprise.reports.accounts import lack_phrase
from reprise.reports.catalogue import bug_with_title
from reprise.reports.findings import Card
from reprise.reports.incidents import accepted_phrase
from reprise.reports.wording import counted, fact_name

_FAULTS_NAMED: Final = 3


def stimuli(results: RunResult) -> list[Stimulus]:
    """Return the stimuli in results.json, missing ones first."""
    found = [
        Stimulus(fact=stimulus["fact"], needed=stimulus["needed"], seen=stimulus["seen"])
        for stimulus in results.stimuli
    ]
    return sorted(found, key=lambda stimulus: stimulus.met)


def headline(
    results: RunResult,
    found: Sequence[Card],
    total: int,
    needed: Sequence[Stimulus],
    needed_faults: Sequence[str] = (),
) -> str:
    """Return the sentence below the verdict, which says why it was reached."""
    missing = [fact_name(stimulus.fact) for stimulus in needed if not stimulus.met]
    checkers = results.checkers
    if results.valid is True:
        own_checkers = [name for name in checkers if name not in OWN]
        search = results.search
        violation = "new violation" if (search or results).accepted else "violation"
        passed = f"{counted(len(own_checkers), 'checker')} found no {violation}"
        if search and search.valid is True and search.seed_count > 1:
            passed += f" in {counted(search.seed_count - search.seeds_unknown, 'seed')}"
        if search and (lack := lack_phrase(search.thin)):
            return f"{lack[0].upper()}{lack[1:]}. So far, {passed}."
        return f"{passed}."
    if results.valid is False:
        failed = [name for name, checker in checkers.items() if checker.valid is False]
        if not total:
            return f"Violation reported by {', '.join(failed) or 'a checker'}, without evidence."
        return failure_headline(found[0], needed_faults)
    if results.is_masked:
        cause = accepted_phrase(results.accepted) or "an accepted cause"
        return f"Inconclusive: {cause} kept the run from reading its data back."
    if missing:
        return f"Inconclusive: too little happened for a pass (too few {', '.join(missing)})."
    reason = found[0].what.rstrip(".") if found else "a checker could not decide"
    return f"Inconclusive: {reason}."


def failure_headline(card: Card, needed_faults: Sequence[str]) -> str:
    """Return a finding, with the faults that shrinking has shown it to need, and no others."""
    where = f"; {card.crashes}" if card.crashes else ""
    finding = after_meaning(f"{card.what.rstrip('.: ')}{where}.", card.meaning)
    if not needed_faults:
        return finding
    named = [*needed_faults[:_FAULTS_NAMED]]
    if more := len(needed_faults) - len(named):
        named.append(counted(more, "more fault"))
    return f"{finding} The failure needs {', and '.join(named)}."


def planted_bug(bug: str, compat: str) -> str:
    """Return how the nodes differ from the correct ones, such as ``B-S1 (an equal epoch halts)``;
    empty if they do not. `badge_of` says whether that is a bug of ours.
    """
    if bug:
        return bug_with_title(bug)
    if compat == "original":
        return "--compat original (our implementation of the rules of bootjp/elastickv)"
    return ""


def badge_of(planted: str) -> str:
    """Return the badge for one or more texts of `planted_bug`, which nights store as they are."""
    only_rules = all(option.startswith("--compat") for option in planted.split(", "))
    return "rules of elastickv" if only_rules else "planted bug"


def portable_command(command: str) -> str:
    """Return a stored `command` with the shortest paths that find its runs from the current folder.

    Elsewhere these find a copy of the run by its name, see `harness.records.run_names`.
    """
    try:
        arguments = shlex.split(command)
    except ValueError:
        return command
    here = f"{Path.cwd()}/"
    return as_called(
        shlex.join(
            word.removeprefix(here).removeprefix("store/") if from_name_on(word) else word
            for word in arguments
        )
    )


def reproduce_command(results: RunResult) -> str:
    """Return the command that repeats the run, or an empty string without a workload.

    ``command`` in the results takes precedence.
    """
    if results.command:
        return portable_command(str(results.command))
    if not results.workload:
        return ""
    arguments = [REPRISE, "run", str(results.workload)]
    options = {
        "--world": results.world,
        "--nodes": len(first_service(results.nodes)) if results.nodes else None,
        "--seed": results.seed,
        "--bug": results.bug,
        "--compat": results.compat,
    }
    for option, value in options.items():
        if value not in (None, ""):
            arguments += (option, str(value))
    return as_called(shlex.join(arguments))


def shrink_command(results: RunResult) -> str:
    """Return the command that shrinks a failing run; an empty string if there is none.

    Real nodes of the reference cluster have no replay, but their run is shrunk in simulation.
    """
    if results.valid is not False:
        return ""
    command, shrink = reproduce_command(results), as_called(f"{REPRISE} shrink ")
    replay, rerun = as_called(f"{REPRISE} replay "), as_called(f"{REPRISE} run --scenario ")
    if command.startswith(replay):
        return shrink + command.removeprefix(replay)
    if command.startswith(rerun) and not results.system:
        return shrink + command.removeprefix(rerun).replace("/scenario.toml", "", 1)
    return ""
