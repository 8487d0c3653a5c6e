"""Say in which windows the crash states of a cause have failed, for the terminal and the report.
See `harness.records.crash_windows`.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from reprise.harness.records.cause_groups import signature_of, windows_in
from reprise.harness.records.crash_windows import WINDOWS_KEPT_MAX, CrashWindow
from reprise.reports.wording import counted

_NAMES_SHOWN: Final = 2


class CauseWindows(NamedTuple):
    """The `windows` that are shown for a cause, below their `heading`."""

    heading: str
    windows: list[CrashWindow]


def windows_to_show(groups: Iterable[Mapping[str, Any]]) -> list[CauseWindows]:
    """Return the windows of these causes, unless the first run of a cause shows its only one."""
    shown = []
    for group in groups:
        windows = windows_in(group)
        if len(windows) > 1 or any(window.run not in ("", group["run"]) for window in windows):
            heading = _heading(signature_of(group).words, len(windows))
            shown.append(CauseWindows(heading, windows[:WINDOWS_KEPT_MAX]))
    return shown


def window_phrase(window: CrashWindow) -> str:
    """Return ``3 crash states with a node after rename a and before create b; stage: load``."""
    sides = {"after": window.after, "before": window.before}
    where = " and ".join(f"{side} {_some(names, ' or ')}" for side, names in sides.items() if names)
    place = where or "that only makes routine writes"
    stages = f"{'stage' if len(window.stages) == 1 else 'stages'}: {_some(window.stages, ', ')}"
    return f"{counted(window.states, 'crash state')} with a node {place}; {stages}"


def _heading(cause: str, windows: int) -> str:
    if windows == 1:
        return f"{cause} also fails in a window of crash states"
    heading = f"{cause} fails in {windows:,} separate windows, which may be different bugs"
    return f"{heading}; showing {WINDOWS_KEPT_MAX}" if windows > WINDOWS_KEPT_MAX else heading


def _some(names: Sequence[str], separator: str) -> str:
    more = len(names) - _NAMES_SHOWN
    return separator.join(names[:_NAMES_SHOWN]) + (f" ({more:,} more)" if more > 0 else "")
