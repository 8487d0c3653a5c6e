"""Replay a stored simulated run from its *tape*, the record of all its random draws, and report
whether fingerprint, verdict, history and trace are the same. Also choose which of a run's causes of
failure a command is about.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.command_name import CALLED
from reprise.commands.campaign.project.copies import ProgramCopy, listed
from reprise.commands.campaign.project.libraries import PROGRAM, SYSTEM_FILE
from reprise.commands.campaign.run.other_code import edited_since, results_with_commits
from reprise.commands.campaign.run.outcome import Finished
from reprise.harness.checkers.checker import verdict_word
from reprise.harness.errors import UserMistake
from reprise.harness.records.failure_cause import Cause, causes_of, followers_of, other_causes
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Known, load_scenario
from reprise.harness.store import NotARunFolder, RunFolder


class CannotReplay(UserMistake):
    """The run was not simulated, so it cannot be replayed byte for byte."""


def chosen_cause(run: RunFolder, signature: str) -> Cause | None:
    """Return the cause of `run` that has this signature, or this part of one; without a signature
    its main cause. Returns None if the run has no cause. Raises UserMistake.
    """
    causes = causes_of(run.read_results())
    if not signature or not causes:
        return next(iter(causes), None)
    every = [*causes, *followers_of(run.read_results())]  # a night may know one of these
    exact = [
        cause for cause in every if signature in (cause.signature.words, cause.signature.stored)
    ]
    found = exact or [cause for cause in causes if signature in cause.words]
    if len(found) != 1:
        choices = "; ".join(cause.signature.words for cause in causes)
        raise UserMistake(f"--cause {signature!r} must name one cause of the run: {choices}")
    return found[0]


def failure_of(
    run: RunFolder, purpose: str, error: type[UserMistake], signature: str = ""
) -> Cause:
    """Return why `run` is invalid, see `chosen_cause`. Raises `error` if it has no failure for the
    `purpose`, a verb.
    """
    if cause := chosen_cause(run, signature):
        return cause
    results = run.read_results()
    verdict = verdict_word(results.valid).replace("invalid", "invalid without a finding")
    raise error(f"{run.path}: the run is {verdict}; there is no failure to {purpose}")


def replay(
    folder: RunFolder,
    known: Known,
    simulate: Callable[..., Finished],
    copy: ProgramCopy | None = None,
    signature: str = "",
) -> dict[str, Any]:
    """Run the folder's scenario from its tape again and compare fingerprint, verdict, history and
    trace.

    Other code may run differently, and so may another `copy` of the user's program; then only the
    verdicts and the causes are compared.

    Returns ``identical``, both fingerprints, both verdicts, ``same_code``, ``differs`` (what is not
    the same), ``other_causes`` (if it failed in another way) and ``words``. Raises CannotReplay,
    NotARunFolder, ScenarioError, HistoryDamaged.
    """
    scenario = load_scenario(folder.read_scenario(), known)
    if not scenario.simulated:
        raise CannotReplay(
            f"{folder.path} ran on {scenario.world}, in real time: it can be run again "
            f"({CALLED} run --scenario {folder.scenario}), but not replayed byte for byte"
        )
    before = results_with_commits(folder)
    if before.is_cut_off:
        raise CannotReplay(
            f"{folder.path} was cut off by its search, so a replay cannot be compared with it; "
            f"run its seed to the end: {CALLED} run --scenario {folder.scenario}"
        )
    cause = chosen_cause(folder, signature)
    history, trace = _bytes(folder.history), _bytes(folder.trace)
    finished = simulate(scenario, recorded=folder.read_tape())
    now = finished.results
    encoder = msgspec.json.Encoder()
    differs = [
        what
        for what, same in (
            ("fingerprint", before.fingerprint == now.fingerprint),
            ("verdict", before.valid == now.valid),
            ("history", history == encoder.encode_lines(finished.history)),
            ("trace", trace == encoder.encode_lines(finished.trace)),
        )
        if not same
    ]
    other_versions = _other_versions(before, now.environment)
    reasons = _reasons(other_versions, copy or ProgramCopy(), before)
    if not reasons and "fingerprint" not in differs and "history" in differs:
        raise NotARunFolder(
            f"{folder.history} is damaged: the replay has the fingerprint of the run, "
            "but this file is "
            "another; copy the run again"
        )
    others = other_causes(cause, now) if cause else []
    message = _description(differs, reasons, now.fingerprint)
    if cause and others:
        message = "\n".join([message, *another_way("it", others, cause)])
    return {
        "identical": not differs,
        "differs": differs,
        "fingerprint": now.fingerprint,
        "fingerprint_before": before.fingerprint,
        "valid": now.valid,
        "valid_before": before.valid,
        "same_code": not reasons,
        "other_environment": other_versions,
        "other_causes": others,
        "words": message,
    }


def another_way(who: str, others: Sequence[str], cause: Cause) -> list[str]:
    """Return the lines which say that replays have failed for `others`, and not for `cause`."""
    return [
        f"  {who} failed in another way:",
        f"    before: {cause.signature.words}",
        *(f"    now:    {other}" for other in others),
    ]


def _other_versions(before: RunResult, now: dict[str, str]) -> dict[str, list[str]]:
    """Return the old and the new version of all that has changed."""
    return {
        name: [version, now.get(name, "gone")]
        for name, version in {"code": before.code_version, **before.environment}.items()
        if now.get(name, "gone") != version
    }


def _bytes(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError as error:
        raise NotARunFolder(
            f"{path} cannot be read, so there is nothing to compare with: {error.strerror}"
        ) from None


def _reasons(versions: dict[str, list[str]], copy: ProgramCopy, before: RunResult) -> list[str]:
    """Return why a replay may differ from its run; `versions` are the old and the new ones."""
    named = {PROGRAM + Path(name).name for name in copy.changed}
    named |= {SYSTEM_FILE} if copy.changed else set()
    commit = edited_since(before) if "code" in versions else ""
    named |= {"code"} if before.system or commit else set()
    others = [
        f"{name} was {old}, is {new}" for name, (old, new) in versions.items() if name not in named
    ]
    reasons = [f"the program has changed ({listed(copy.changed)})"] if copy.changed else []
    reasons += [listed(copy.left_out)] if copy.left_out else []
    if commit:
        reasons += [f"the code of this checkout has changed since the run, which had {commit}"]
    elif before.system and "code" in versions:
        reasons += ["the simulator has changed (Reprise was {}, is {})".format(*versions["code"])]
    reasons += [f"the versions differ ({listed(others)})"] if others else []
    if copy.is_moved and not reasons:
        return ["this is a copy of the program, with other file times or other files beside it"]
    return reasons


def _description(differs: list[str], reasons: list[str], fingerprint: str) -> str:
    if not differs:
        return f"identical: fingerprint {fingerprint}, history and trace byte for byte"
    if not reasons:
        return (
            f"not the same run: {', '.join(differs)} differ with equal code: "
            "it is not deterministic"
        )
    if differs == ["fingerprint"]:
        return (
            "the same verdict, history and trace; logs or system calls differ, "
            f"because {' and '.join(reasons)}"
        )
    if "verdict" in differs:
        return f"the verdict differs from that of the stored run; {' and '.join(reasons)}"
    return f"the same verdict, but not the same run, because {' and '.join(reasons)}"
