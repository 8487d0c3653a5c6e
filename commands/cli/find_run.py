"""Find a run by its path, its name in the store or the name of its bug, and choose a cause.

Pages name runs relative to the store (``registry/20261224T012723.591Z``), and that name also
finds a folder that was sent to another machine.
"""

from __future__ import annotations

import os
from itertools import chain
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
    """Return `path` if it exists, and otherwise the run of the same name: in `store`, in `store` as
    the folder of a nightly run, in the usual store, or in a folder that was sent here; else `path`.
    """
    if os.path.exists(path):  # noqa: PTH110 - it raises nothing
        return path
    from reprise.harness.records.run_names import INCLUDED, from_name_on, places_around

    named = from_name_on(str(path))
    in_stores = [top / (named or path) for top in (store, store / INCLUDED, Path("store"))]
    sent = places_around(named, Path.cwd()) if named else ()
    return next(filter(os.path.exists, chain(in_stores, sent)), path)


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
    from reprise.commands.campaign.named_bugs.lookup import bug_named, reproducer_of, store_of_bug

    store = store_of_bug(store, str(run))
    bug = bug_named(store, str(run))
    whole, smallest, own_cause = reproducer_of(bug, store)
    return ChosenRun(whole, whole if cause else smallest, cause or own_cause or None, bug.names[0])


class StoredPath(click.Path):
    """A path as it is, or relative to the store (``--store``, otherwise ``store``)."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        store = ctx.params.get("store") if ctx else None
        found = find_run_path(Path(value), Path(store or "store"))
        return super().convert(found, param, ctx)
