"""``reprise explore --run``: check every crash state of any program, and replay a cause."""

from __future__ import annotations

import os
import platform
import re
import runpy
import shlex
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import msgspec

from cluster.command_name import CALLED, REPRISE, as_called
from cluster.worlds.platforms import linux_obstacle
from commands.campaign.explore.program.exploration import Explorer, Request
from commands.campaign.explore.program.steps import Step, Steps, words_for
from commands.campaign.explore.program.trials import HANG_MIN_S, Trials
from commands.campaign.explore.program.workers import Workers
from commands.campaign.explore.program.workplace import Ending, new_place
from commands.cli.exit_codes import Exit, exit_for
from commands.cli.options import check_store
from commands.cli.progress import progress
from commands.cli.timestamps import start_time_now
from harness.errors import UserMistake
from harness.records.crash_causes import NO_RECOVERY, StoredCause, read_cause
from harness.store import Store, folder_name, write_atomically

BUDGET_S: Final = 120.0
_DISK_RULES: Final = ("ext4", "posix")
_STARTERS: Final = re.compile(
    r"(python|node|ruby|perl|java|(ba|da|z)?sh|env|exec|uv|run|cd|set|for|in|do|while|echo|.)?[\d.]*"
)
"""Words of a command that do not name its program."""
_HANG_MAX_S: Final = 120.0
"""How long `replay` waits for a check, unless the cause was a hang."""


def explore_program(
    *,
    run: Step | None,
    check: Step | None,
    prepare: Step | None,
    depth: int | None,
    errors: bool,
    zeros: bool,
    options: Mapping[str, Any],
    budget_s: float | None,
    store: Path,
    json: bool,
    quiet: bool,
) -> int:
    """Explore, store and print what was found; return the exit code."""
    steps = _checked_steps(run=run, check=check, prepare=prepare)
    rule = options.get("names", "ext4")
    if options.keys() - {"names"} or rule not in _DISK_RULES:
        raise UserMistake("with --run, the only options are -o names=ext4 and -o names=posix")
    _require_machine()
    check_store(store)
    request = Request(
        steps=steps,
        name=_name_of(steps.run),
        command="",
        budget_s=budget_s or BUDGET_S,
        depth=depth or 1,
        errors=errors,
        disk_rule=rule,
        zeros=zeros,
    )
    request = msgspec.structs.replace(request, command=_command_for(request))
    folder = Store(store).new_folder(folder_name(f"explore-{request.name}"), start_time_now())
    explorer = Explorer(request, folder)
    with explorer.workers, progress("crash states", 0, quiet=quiet) as bar:
        found = explorer.explore(bar.at)
        # Imported this late, because every module makes each fork of a check slower.
        from commands.cli.crash_causes import exploration_lines
        from commands.cli.output import print_result
        from reports.crash_page import render_crash_page

        found.report = str(folder / "report.html")
        results = msgspec.json.format(msgspec.json.encode(found))
        write_atomically(folder / "results.json", results + b"\n")
        write_atomically(Path(found.report), render_crash_page(found).encode())
    text = "\n".join(exploration_lines(found))
    print_result(text, msgspec.to_builtins(found), json=json, quiet=quiet)
    return exit_for(found.valid, interrupted=found.interrupted)


def replay_cause(folder: Path, *, json: bool, quiet: bool) -> int:
    """Check the image in `folder` again, and print the outcome; return the exit code."""
    from commands.cli.crash_causes import cause_lines
    from commands.cli.output import print_result

    folder = folder.resolve()
    stored = read_cause(folder)
    if not (folder / "data").is_dir() or not (folder / "output").is_file():
        raise UserMistake(f"{folder} is damaged: its data or its output is missing")
    _require_machine()
    if Path(stored.folder).is_dir():
        os.chdir(stored.folder)
    check = stored.check if stored.check_is == "command" else _function_of(stored)
    hang = re.fullmatch(r"no end within (\d+) s", stored.cause.symptom)
    limit_s = max(HANG_MIN_S, float(hang[1])) if hang else _HANG_MAX_S
    with tempfile.TemporaryDirectory() as scratch:
        Path(scratch, "kept").touch()  # `Trials` removes empty folders around its own
        steps = Steps(run="", check=check)
        trials = Trials(steps, new_place(stored.place), Path(scratch, "unused"), ext4=True)
        with Workers(trials, 1) as workers:
            with_output = stored.cause.kind != NO_RECOVERY
            ending: Ending = workers.ask(Trials.check_kept, folder, limit_s, with_output)
    if ending.code in (126, 127) and ending.symptom != stored.cause.symptom:
        raise UserMistake(f"the check cannot be started here: {ending.symptom}")
    lines = ["not reproduced: the check accepts this image now"]
    if ending.symptom:
        again = msgspec.structs.replace(
            stored.cause, symptom=ending.symptom, before_first_output=False
        )
        lines = [ending.log.rstrip(), "reproduced:", *cause_lines(again, "check")]
    if stored.command:
        lines.append(f"  the image is of the old run; after a fix: {as_called(stored.command)}")
    results = {"again": bool(ending.symptom), "symptom": ending.symptom, "image": str(folder)}
    print_result("\n".join(filter(None, lines)), results, json=json, quiet=quiet)
    return Exit.VALID if ending.symptom else Exit.UNKNOWN


def _checked_steps(**given: Step | None) -> Steps:
    for name, step in given.items():
        if not step and name != "prepare":
            raise UserMistake(f"explore: --{name} is missing; see {CALLED} explore --help")
        if step and not isinstance(step, str) and not callable(step):
            raise UserMistake(f"{name}: give a command or a function, not {type(step).__name__}")
        if step and isinstance(step, str) and "{data}" not in step:
            raise UserMistake(f"--{name} does not name {{data}}, the folder for its files")
    return Steps(**{name: step for name, step in given.items() if step})


def _require_machine() -> None:
    if obstacle := linux_obstacle():
        raise UserMistake(f"explore --run cannot run here: {obstacle}")
    if platform.machine() != "x86_64":
        raise UserMistake(f"explore --run needs an x86-64 processor, not {platform.machine()}")


def _name_of(run: Step) -> str:
    """Return the name of the program: the first word that does not just start another."""
    if not isinstance(run, str):
        return Path(words_for(run).rpartition(":")[0]).stem.strip("<>") or "function"
    words = [Path(word.strip("'\"")).name for word in run.split() if "{data}" not in word]
    names = [word for word in words if re.fullmatch(r"\w[\w.+-]*", word, re.ASCII)]
    own = [name for name in names if not _STARTERS.fullmatch(name)]
    return Path((own or names or ["program"])[0]).stem


def _command_for(request: Request) -> str:
    """Return the command that explores the same; ``""`` if there are functions."""
    words = ["explore"]
    for name in ("prepare", "run", "check"):
        if not isinstance(step := getattr(request.steps, name), str):
            return ""
        words += [f"--{name}", step] if step else []
    words += ["--depth", "2"] if request.depth > 1 else []
    words += ["--errors"] if request.errors else []
    words += ["-o", "names=posix"] if request.disk_rule != "ext4" else []
    words += [] if request.zeros else ["--no-zeros"]
    words += ["--budget", f"{request.budget_s:g}s"] if request.budget_s != BUDGET_S else []
    return f"{REPRISE} {shlex.join(words)}"


def _function_of(stored: StoredCause) -> Step:
    file, _, name = stored.check.rpartition(":")
    if not name.isidentifier() or not Path(file).is_file():
        raise UserMistake(
            f"the check {stored.check} is no function at the top of a file that exists; "
            "call it yourself on a copy of data and output"
        )
    sys.path[:0] = [str(Path(file).parent), os.getcwd()]  # noqa: PTH109 - the path holds text
    try:
        function: Step = runpy.run_path(file, run_name=Path(file).stem)[name]
    except Exception as error:  # noqa: BLE001 - the user's file
        raise UserMistake(f"the check {stored.check} cannot be loaded: {error!r}") from None
    return function
