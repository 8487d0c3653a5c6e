"""Phrases for the summary of a search: how many of its runs ended in which way (see
`commands.campaign.search.accounts`), and what a *thin* search lacks, which is one that passed but
had too little time for all that it wanted to try.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from reprise.harness.records.cause_groups import signature_of
from reprise.reports.wording import counted

_OPTION: Final = "--budget {}"
_WHY: Final = {
    "trial": "{outcome} in a trial of {what}",
    "replaced": "unknown ({checker}), and tried again",
    "late": "{outcome}, but the search had stopped at an earlier seed",
    "not started": "not started: {what}",
    "error": "ended by an error: {what}",
    "cut off": "cut off by the end of the search, with no violation until then",
    "unchecked": "cut off by the end of the search, with no time to check the history",
    "crash state": "{outcome}: a crash state with a new cause",
    "disk control": "{outcome}: the control which shows that the data is on the disks",
    "fault round": "{outcome}: a short run with the kinds of fault that the seeds lacked",
    "control": "{outcome}: the rebuilt state of a crash that the nodes have survived: {what}",
}
_FAULTS: Final = {
    "power": "power loss",
    "packet": "bad link",
    "clients": "cut of the clients",
    "clock": "drifting clock",
    "realtime": "wrong clock",
    "disk": "failing disk",
    "damage": "damaged file",
}
"""Nemesis -> its fault, where its name does not say that."""
_PLAIN: Final = {
    "crashes at learned steps": "crashes at a file operation or log line",
    "messages awaited in vain": "crashes skipped because the chosen message did not come",
}
"""Words that results store -> those that are shown."""
_FIRST_PLURAL: Final = re.compile(r"(?<=ss|sh|ch)es\b|s\b")


def runs_phrase(runs: Mapping[str, int]) -> str:
    """Return ``7 runs in all: 5 valid, 2 cut off``."""
    outcomes = [
        f"{count:,} {outcome.replace('_', ' ')}"
        for outcome, count in runs.items()
        if count and outcome != "begun"
    ]
    return f"{counted(runs['begun'], 'run')} in all: {', '.join(outcomes)}"


def group_phrase(group: Mapping[str, Any]) -> str:
    """Say what became of a group of runs that were set aside."""
    checker = signature_of(group).checker if group["cause"] else ""
    what = group["what"].partition("\n")[0]
    if group["why"] == "crash state" and group["outcome"] == "unknown":
        return f"a crash state that proved nothing: {what}"
    if group["why"] == "cut off" and what:
        return f"cut off by the end of the search while work was overdue: {what}"
    if group["why"] == "replaced" and what and not checker:
        return f"tried again, since {what}"
    return _WHY[group["why"]].format(outcome=group["outcome"], checker=checker, what=what)


def thin_phrase(thin: Mapping[str, Any], how: str = _OPTION) -> str:
    """Return `lack_phrase` with its label."""
    return f"thin: {lack_phrase(thin, how)}" if thin else ""


def lack_phrase(thin: Mapping[str, Any], how: str = _OPTION) -> str:
    """Return what a thin search lacks, and the budget that would do; ``""`` for any other.

    `how` is the way in which the reader gives a budget.
    """
    if not thin:
        return ""
    advice = f"({how.format(thin['budget'])} should do)"
    if untried := thin.get("untried"):
        left = counted(len(untried), "fault")
        return f"{left} of the list still to try {advice}"
    if not thin["missing"]:
        return f"crash states still to try {advice}"
    missing = " or ".join(_FAULTS.get(name, name) for name in thin["missing"])
    return f"no {missing} yet {advice}"


def happened_phrase(happened: Mapping[str, int]) -> str:
    """Return ``2 restarts, 1 crash in recovery``; `happened` names everything in the plural."""
    shown = {_PLAIN.get(what, what): count for what, count in happened.items()}
    return ", ".join(
        counted(count, _FIRST_PLURAL.sub("", what, count=1), what) for what, count in shown.items()
    )
