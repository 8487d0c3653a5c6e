"""The data for a picture in reports of the reference cluster. It shows the steps from a committed
log entry to a durable snapshot, and how many crashes hit each. In the *window* between apply and
snapshot, a crash makes the node apply entries again.

Its numbers are those of `harness.checkers.reference.replay_window`, summed over runs or searches.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from fnmatch import fnmatchcase
from typing import Any, Final, NamedTuple

from reprise.cluster.crash_points import ALL_POINTS
from reprise.harness.checkers.reference.replay_window import (
    BY_POINT,
    KILLS_IN_WINDOW,
    NO_POINT,
    REPLAYED_AFTER_KILLS,
    REPLAYED_AFTER_POWER_LOSSES,
)


class WindowColumn(NamedTuple):
    """A column of the picture. A crash point belongs to the first step whose `points` match it.

    `part` says where it lies: ``before``, ``inside`` or ``after`` the window, or ``elsewhere``.
    """

    title: str
    words: str
    part: str
    points: tuple[str, ...]


STEPS: Final = (
    WindowColumn(
        "Committed",
        "a majority has the entry",
        "before",
        ("eng.after_send_before_apply", "eng.before_apply", "reg.*_get*"),
    ),
    WindowColumn(
        "Being applied",
        "the store is changing",
        "before",
        ("reg.mid_set", "reg.after_set", "reg.after_return"),
    ),
    WindowColumn("Applied", "the applied index is old", "inside", ("eng.after_apply_*",)),
    WindowColumn("Answered", "index and reply follow", "inside", ("eng.*_resolve",)),
    WindowColumn(
        "Snapshot begun",
        "its file is being written",
        "inside",
        ("snap.trigger", "snap.store_*", "snap.tmp_*", "snap.renamed", "snap.dirsynced"),
    ),
    WindowColumn("Snapshot durable", "index and log move on to it", "after", ("snap.*",)),
    WindowColumn("Any moment", "a crash from outside", "elsewhere", (NO_POINT,)),
    WindowColumn("Other points", "log, received snapshots, halts", "elsewhere", ("*",)),
)

MEASURES: Final = {
    "kills": "Kills",
    KILLS_IN_WINDOW: "of them between apply and snapshot",
    REPLAYED_AFTER_KILLS: "entries replayed after them",
    "power_losses": "Power losses",
    REPLAYED_AFTER_POWER_LOSSES: "entries replayed after them",
}
"""The rows of the picture, by their columns in the fact `BY_POINT`."""
_OF_ENTRIES: Final = (REPLAYED_AFTER_KILLS, REPLAYED_AFTER_POWER_LOSSES)


class Measure(NamedTuple):
    """A row of the picture: a count for each of `STEPS`."""

    name: str
    words: str
    counts: list[int]
    full_bar: int
    """The count that fills a cell. Rows of crashes share one, and rows of entries another."""


class Point(NamedTuple):
    """A crash point that was hit, with a count for each of `MEASURES`."""

    step: str
    words: str
    name: str
    counts: list[int]


class WindowPicture(NamedTuple):
    """What the template ``window.html`` draws."""

    steps: tuple[WindowColumn, ...]
    measures: list[Measure]
    points: list[Point]


def window_picture(facts_of_parts: Iterable[Mapping[str, Any]]) -> WindowPicture:
    """Return the picture for runs or searches with these facts."""
    by_point: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for facts in facts_of_parts:
        for point, row in facts.get(BY_POINT, {}).items():
            by_point[point].update(row)
    by_step: defaultdict[WindowColumn, Counter[str]] = defaultdict(Counter)
    for point, row in by_point.items():
        by_step[_step_of(point)].update(row)
    counts = {name: [by_step[step][name] for step in STEPS] for name in MEASURES}
    most_entries = max(count for name in _OF_ENTRIES for count in counts[name])
    most_crashes = max(*counts["kills"], *counts["power_losses"])
    return WindowPicture(
        steps=STEPS,
        measures=[
            Measure(
                name,
                description,
                counts[name],
                most_entries if name in _OF_ENTRIES else most_crashes,
            )
            for name, description in MEASURES.items()
        ],
        points=[
            Point(step.title, description, point, [by_point[point][name] for name in MEASURES])
            for step in STEPS
            for point, description in ALL_POINTS.items()
            if point in by_point and _step_of(point) is step
        ],
    )


def _step_of(point: str) -> WindowColumn:
    return next(step for step in STEPS if any(fnmatchcase(point, name) for name in step.points))
