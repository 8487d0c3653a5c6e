"""Turn the errors of a world into those of the harness, which say who is at fault."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from cluster.worlds.errors import WorldFailed, WorldMissing, WorldUnavailable
from harness.errors import RunFailed, UserMistake

BEFORE_REMEDY = "; try: "


class UnsupportedByWorld(UserMistake):
    """The scenario needs something that its world does not support."""


class WorldRefused(UserMistake):
    """This machine cannot run one world; `refusals` looks for another."""


@contextmanager
def world_errors(prefix: str = "") -> Iterator[None]:
    """Raise UserMistake with `prefix` and the remedy for WorldMissing, and RunFailed for
    WorldFailed.
    """
    try:
        yield
    except WorldMissing as missing:
        remedy = f"{BEFORE_REMEDY}{missing.remedy}" if missing.remedy else ""
        mistake = WorldRefused if isinstance(missing, WorldUnavailable) else UserMistake
        raise mistake(f"{prefix}{missing}{remedy}") from None
    except WorldFailed as failure:
        raise RunFailed(str(failure)) from failure
