"""Validate the options of ``reprise explore --run``, which checks every crash state of a program,
and turn them into an `ExplorationRequest`. Also refuse a machine that cannot record a program's
file operations.
"""

from __future__ import annotations

import platform
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import msgspec

from reprise.cluster.command_name import CALLED, stored_command
from reprise.cluster.worlds.platforms import CONTROL_INSTEAD, linux_obstacle
from reprise.commands.campaign.explore.program.accepted import AcceptedCauses
from reprise.commands.campaign.explore.program.exploration import ExplorationRequest
from reprise.commands.campaign.explore.program.steps import ProgramStep, ProgramSteps, describe_step
from reprise.harness.errors import UserMistake

BUDGET_S: Final = 120.0
_DISK_RULES: Final = ("ext4", "posix")
_STARTERS: Final = re.compile(
    r"(python|node|ruby|perl|java|(ba|da|z)?sh|env|exec|uv|run|cd|set|for|in|do|while|echo|.)?[\d.]*"
)
"""Words of a command that do not name its program."""


def request_for(
    *,
    run: ProgramStep | None,
    check: ProgramStep | None,
    prepare: ProgramStep | None,
    depth: int | None,
    errors: bool,
    zeros: bool,
    options: Mapping[str, Any],
    budget_s: float | None,
    only: str | None,
    accept: Path | None,
    accept_all: bool,
    exempt: Sequence[str],
    is_accept_shared: bool = False,
) -> ExplorationRequest:
    """Return what the options of the command ask for. Raises UserMistake."""
    if accept_all and not accept:
        raise UserMistake("--accept-all needs --accept FILE, the file to write")
    if not all(exempt):
        raise UserMistake("--exempt is empty; give a file, a folder or a pattern")
    steps = _checked_steps(exempt, run=run, check=check, prepare=prepare)
    rule = options.get("names", "ext4")
    if options.keys() - {"names"} or rule not in _DISK_RULES:
        raise UserMistake("with --run, the only options are -o names=ext4 and -o names=posix")
    require_machine()
    request = ExplorationRequest(
        steps=steps,
        name=_name_of(steps.run),
        command="",
        budget_s=budget_s or BUDGET_S,
        depth=depth or 1,
        errors=errors,
        disk_rule=rule,
        zeros=zeros,
        only_kills=only == "kills",
        accepted=AcceptedCauses(accept, renewed=accept_all, is_shared=is_accept_shared)
        if accept
        else None,
    )
    return msgspec.structs.replace(request, command=_command_for(request))


def _checked_steps(exempt: Sequence[str], **given: ProgramStep | None) -> ProgramSteps:
    for name, step in given.items():
        if not step and name != "prepare":
            raise UserMistake(f"explore: --{name} is missing; see {CALLED} explore --help")
        if step and not isinstance(step, str) and not callable(step):
            raise UserMistake(f"{name}: give a command or a function, not {type(step).__name__}")
        if step and isinstance(step, str) and "{data}" not in step:
            raise UserMistake(f"--{name} does not name {{data}}, the folder for its files")
    return ProgramSteps(
        exempt=tuple(exempt), **{name: step for name, step in given.items() if step}
    )


def require_machine() -> None:
    """Raise UserMistake if this machine cannot record a program."""
    if obstacle := linux_obstacle():
        raise UserMistake(f"explore --run cannot run here: {obstacle}; try: {CONTROL_INSTEAD}")
    if platform.machine() != "x86_64":
        raise UserMistake(f"explore --run needs an x86-64 processor, not {platform.machine()}")


def _name_of(run: ProgramStep) -> str:
    """Return the name of the program: the first word that does not just start another."""
    if not isinstance(run, str):
        return Path(describe_step(run).rpartition(":")[0]).stem.strip("<>") or "function"
    words = [Path(word.strip("'\"")).name for word in run.split() if "{data}" not in word]
    names = [word for word in words if re.fullmatch(r"\w[\w.+-]*", word, re.ASCII)]
    own = [name for name in names if not _STARTERS.fullmatch(name)]
    return Path((own or names or ["program"])[0]).stem


def _command_for(request: ExplorationRequest) -> str:
    """Return the command that explores the same; ``""`` if there are functions."""
    arguments = ["explore"]
    for name in ("prepare", "run", "check"):
        if not isinstance(step := getattr(request.steps, name), str):
            return ""
        arguments += [f"--{name}", step] if step else []
    arguments += ["--depth", "2"] if request.depth > 1 else []
    arguments += ["--errors"] if request.errors else []
    arguments += ["--only", "kills"] if request.only_kills else []
    arguments += ["--accept", str(request.accepted.file)] if request.accepted else []
    arguments += [word for path in request.steps.exempt for word in ("--exempt", path)]
    arguments += ["-o", "names=posix"] if request.disk_rule != "ext4" else []
    arguments += [] if request.zeros else ["--no-zeros"]
    arguments += ["--budget", f"{request.budget_s:g}s"] if request.budget_s != BUDGET_S else []
    return stored_command(*arguments)
