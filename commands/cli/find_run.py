"""Find a run by its path, or by its name in the store, and choose one of its causes.

Pages name runs relative to the store (``registry/20261224T012723.591Z``), so that their commands
work on any machine that has a copy of it.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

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


class StoredPath(click.Path):
    """A path as it is, or relative to the store (``--store``, otherwise ``store``)."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        store = ctx.params.get("store") if ctx else None
        found = find_run_path(Path(value), Path(store or "store"))
        return super().convert(found, param, ctx)
