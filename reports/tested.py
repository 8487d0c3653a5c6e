"""Show what the search of a user's system has tested, and what it has not. The table has its
*planned faults* (the faults that it wants to have tried) by target and crash site, with how far
each has come. The phrases are the short form for the terminal, with the crash states and the
*gaps*.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping
from typing import Final, NamedTuple

from reprise.harness.checkers.run.crash_facts import in_vain
from reprise.harness.checkers.run.expired_waits import WAITED_OUT
from reprise.harness.planned_fault_names import EventSite, FileSite, fault_and_site, site_from
from reprise.harness.records.cluster_states import counts_of
from reprise.harness.run_result import RunResult, Summary
from reprise.reports.accounts import lack_phrase
from reprise.reports.services import service_name
from reprise.reports.wording import counted

_HEADINGS: Final = {
    "tried": "tried",
    "tried earlier": "tried on an earlier night",
    "in part": "in part",
    "not yet": "not yet",
    "never completed": "never completed",
    "no effect": "no effect",
    "nothing to strike": "does not apply",
}
"""The states of planned faults as results store them, the best first -> the words that are shown.
"""


class TestedRow(NamedTuple):
    """The faults of one `target` at one crash site, `place`, by the heading of their state."""

    target: str
    place: str
    faults: Mapping[str, list[str]]


class TestedTable(NamedTuple):
    """The `rows` of the list under their `headings`, and sentences for the `gaps` beyond it."""

    headings: list[str]
    rows: list[TestedRow]
    gaps: list[str]


def table_of(search: Summary, results: RunResult) -> TestedTable:
    """Return the table of a `search`. The `results` of any of its runs name the system."""
    rows: list[TestedRow] = []
    for target, states in search.everyday.items():
        sites: dict[str, defaultdict[str, list[str]]] = {}
        for fault_name, state in sorted(states.items(), key=lambda pair: _by_site(pair[0])):
            fault, site = fault_and_site(fault_name)
            where = str(site).partition(" ")[2] if site else ""
            sites.setdefault(where, defaultdict(list))[_HEADINGS[state]].append(fault)
        service, space, role = target.partition(" ")
        name = service_name(results, service) + space + role
        rows += [TestedRow(name, where, faults) for where, faults in sites.items()]
    headings = [
        heading for heading in _HEADINGS.values() if any(heading in row.faults for row in rows)
    ]
    # A single run has no gaps.
    gaps = in_vain(search.facts) if search.gaps is None else search.gaps
    return TestedTable(headings, rows, [*_first_gaps(search), *gaps])


def _first_gaps(search: Summary) -> list[str]:
    """Return the goals that it cannot have, and the waits that have cost it others."""
    counts = counts_of(search)
    waits = {"run": search.facts.get(WAITED_OUT, {}), "crash state": counts.waited_out}
    return counts.gaps + [
        f"{counted(times, f'passing {attempt}')} waited out {fault_name}"
        for attempt, own in waits.items()
        for fault_name, times in own.items()
    ]


def _by_site(fault_name: str) -> list[str]:
    """Sort faults without a crash site first, then those at children, then by phase and file."""
    site = fault_and_site(fault_name)[1]
    if isinstance(site, FileSite):
        return [site.phase, site.files, site.operation]
    return ["", str(site)] if site else []


def progress_phrase(search: Summary) -> str:
    """Return how much of the list is done, and the budget for the rest; ``""`` without a list."""
    states = Counter(state for faults in search.everyday.values() for state in faults.values())
    total, earlier = states.total() - states["nothing to strike"], states["tried earlier"]
    if not total:
        return lack_phrase(search.thin)
    phrase = f"{states['tried'] + earlier:,} of {counted(total, 'fault')} on the list"
    phrase += f", {earlier:,} of them on earlier nights" if earlier else ""
    if search.thin.get("untried"):
        return f"{phrase}, which is thin (--budget {search.thin['budget']} should do)"
    return "; ".join(filter(None, [phrase, lack_phrase(search.thin)]))


def states_phrase(search: Summary) -> str:
    """Return how many crash states a search has tried; ``""`` if it has none to try."""
    counts = counts_of(search)
    if not (counts.kinds or counts.recordings_missing):
        return ""
    if not counts.recordings:
        return "no crash state was tried, since no recorded run has ended"
    phrase = (
        f"crashes at {counts.kinds_tried:,} of {counted(counts.kinds, 'kind')} of file operation, "
        f"in {counted(counts.states, 'state')} of {counted(counts.recordings, 'recorded run')}"
    )
    further = {
        "partial losses": counts.kinds_with_partial_loss,
        "further restarts": counts.kinds_with_second_life,
        "an upgrade": counts.kinds_with_upgrade,
    }
    had = [f"{what} at {kinds:,}" for what, kinds in further.items() if kinds]
    phrase += f"; {' and '.join(had)} of the kinds" if had else ""
    others = {
        "kinds on earlier nights": counts.kinds_tried_earlier,
        "failed": counts.failed,
        "with an accepted cause": counts.accepted,
        "with a cause of the recorded run": counts.inherited,
        "proved nothing": counts.unknown,
        "cut off": counts.cut_off,
        "more to record": counts.recordings_missing,
    }
    return "; ".join([phrase, *(f"{count:,} {what}" for what, count in others.items() if count)])


def gap_phrases(search: Summary) -> list[str]:
    """Return the gaps of a search or run. Goals that it cannot have come before those that only
    need more time.
    """
    table = table_of(search, search)
    states = (["never completed"], ["no effect"], ["in part"], ["not yet"])
    of_list = [_phrase_of(table, *headings) for headings in states]
    return [*dict.fromkeys(filter(None, [*_first_gaps(search), *of_list, *table.gaps]))]


def _phrase_of(table: TestedTable, *headings: str) -> str:
    """Return ``not yet: worker (kill, 3 at files or children), db (restart)``."""
    plain: defaultdict[str, list[str]] = defaultdict(list)
    at_sites: defaultdict[str, list[str]] = defaultdict(list)
    for row in table.rows:
        faults = [fault for heading in headings for fault in row.faults.get(heading, ())]
        if faults and isinstance(site_from(f"after {row.place}"), EventSite):
            plain[row.target].append(f"{' and '.join(faults)} after {row.place}")
            continue
        for fault in faults:
            plain[row.target] += [] if row.place else [fault]
            at_sites[row.target] += [f"{fault}: {row.place}"] if row.place else []
    parts = []
    for target, faults in plain.items():
        sites = at_sites[target]
        if len(sites) > 1:
            sites = [f"{len(sites):,} at files or children"]
        parts.append(f"{target} ({', '.join([*faults, *sites])})")
    return f"{headings[0]}: {', '.join(parts)}" if parts else ""
