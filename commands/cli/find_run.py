"""Find a run by its path, its name in the store or the name of its bug, and choose a cause.

Pages name runs relative to the store (``registry/20261224T012723.591Z``), so that their commands
work on any machine that has a copy of it.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any, NamedTuple

import click

cause_option = click.option(
    "--cause",
    metavar="SIGNATURE",
    help="Look for this cause of the run; a part of its signature is enough (default: the cause in "
    "the headline).",
)


def find_run_path(path: Path, store: Path = Path("store")) -> Path:
    """Return the first that exists of `path`, the same in `store`, in `store` as the folder of a
    nightly run, and in the usual store, to which a run of another one may have been copied; else
    `path`.
    """
    candidates = (path, store / path, store / "runs" / path, "store" / path)
    return next(filter(os.path.exists, candidates), path)


class ChosenRun(NamedTuple):
    """What the argument RUN stands for. The two paths differ if it names a `bug` that is shrunk."""

    whole: Path
    smallest: Path
    cause: str | None
    bug: str = ""


def chosen_run(run: Path, store: Path, cause: str | None = None) -> ChosenRun:
    """Return the folder `run`, or else the reproducer of the bug of that name. Raises UserMistake.

    A `cause` that the user gives belongs to the whole run, since a shrunk one may lack it.
    """
    from reprise.harness.records.bug_names import NAME

    if os.path.lexists(run) or not NAME.fullmatch(str(run)):
        return ChosenRun(run, run, cause)
    from reprise.commands.campaign.named_bugs.lookup import bug_named, reproducer_of

    bug = bug_named(store, str(run))
    whole, smallest, own_cause = reproducer_of(bug, store)
    return ChosenRun(whole, whole if cause else smallest, cause or own_cause or None, bug.names[0])


class StoredPath(click.Path):
    """A path as it is, or relative to the store (``--store``, otherwise ``store``)."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        store = ctx.params.get("store") if ctx else None
        found = find_run_path(Path(value), Path(store or "store"))
        return super().convert(found, param, ctx)
