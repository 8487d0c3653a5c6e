"""Counts what the episodes of a run achieved (`nemesis.episodes`). Always valid."""

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping
from typing import Any

from harness.checkers.checker import Run, Verdict
from harness.checkers.run.missed_faults import begun_faults
from harness.checkers.run.struck_faults import CRASHES, struck_faults
from harness.checkers.traits import Traits
from harness.history.operation import NEMESIS
from harness.list_entries import (
    IDLE,
    INSTALLING,
    RECEIVING,
    ChildPlace,
    FilePlace,
    Place,
    fault_and_place,
    target_and_fault,
)

LAST_EPISODE = "last_episode_at_ns"
"""The fact for when the last episode began. That may be long after the time limit."""
OVERDUE = "runs whose faults ended early because work stood still"
"""One of the counts."""
ENTRY = "entry"
"""The field that names an episode on the list of faults, see `harness.list_entries`."""
ENTRIES_BEGUN, ENTRIES_DONE = "everyday_faults_begun", "everyday_faults_done"
ENTRIES_STRUCK, ENTRIES_MISSED = "everyday_faults_struck", "everyday_faults_without_effect"
ENTRIES_VOID = "everyday_faults_without_target"
"""The facts that count each entry. One that comes to its end is done if its fault has struck, or if
it found no process or message to strike. Otherwise it has missed.
"""
MESSAGES_TRIED = "messages_tried"
"""The fact that has for each entry the kinds of message that have had their turn."""
PLACES = "places_seen"
"""The field and the fact that say how often each target came to each place."""
INSTALLS = "installs"
"""The field that lists the snapshots which nodes have got from their peers, each with its size."""
INSTALLED, FILES_AWAITED = "snapshots installed", "files awaited"
FIRST_FILES_LOST = "nodes that lost files of their first start"
"""Three of the counts."""
AFTER_FIRST_START = "power loss after the first start"
TRANSFER, LARGE_TRANSFER = "snapshot transfer", "large state"
LARGE_BYTES = 1 << 20
"""A state of this size is larger than the chunks of most libraries."""

_EFFECTS = {
    **dict.fromkeys(("kill", "long outage", "two idle restarts", "replay"), "kill"),
    **dict.fromkeys(("crashes at messages", "lost replies"), "kill"),
    **dict.fromkeys(("clean stop", "restart"), "clean-stop"),
    "kill of one process": "kill-process",
    **dict.fromkeys(("power loss", AFTER_FIRST_START), "power"),
    "long pause": "pause",
    **dict.fromkeys(("partition", "missed writes", TRANSFER, LARGE_TRANSFER), "cut"),
    **dict.fromkeys(("wrong clock", "restart after a clock was ahead"), "clock-set"),
    "restart while a minority is down": "kill",
    "restart while a member is out": "remove",
    "old disk": "disk-old",
    "full disk": "disk-full",
    "failing disk": "disk-eio",
}
"""The fault of an entry -> its name in the record of faults. The other entries are no faults."""


class EpisodeFacts:
    """Sums the ``counts`` in the completions of episodes."""

    name = "episodes"
    traits = Traits(promise="none", judges_part=True)

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the fact ``episodes`` is a table of what happened how often. The other
        facts are named above.
        """
        counts: Counter[str] = Counter()
        began_ns = last_began_ns = 0
        for operation in run.history:
            if operation.process != NEMESIS:
                continue
            if "counts" in (operation.value or ()):
                counts.update({"episodes": 1, **operation.value["counts"]})
                last_began_ns = began_ns
            began_ns = operation.time_ns
        facts = {"episodes": dict(sorted(counts.items())), LAST_EPISODE: last_began_ns}
        return Verdict(valid=True, facts=facts | _of_entries(run))


def _of_entries(run: Run) -> dict[str, Any]:
    facts: defaultdict[str, dict[str, Any]] = defaultdict(dict)
    if not any(one.process == NEMESIS and ENTRY in (one.value or ()) for one in run.history):
        return facts
    for begun in begun_faults(run.history, struck_faults(run)):
        value = (begun.completion and begun.completion.value) or {}
        for target, places in value.get(PLACES, {}).items():
            facts[PLACES].setdefault(target, Counter()).update(places)
        if ENTRY not in value or "counts" not in value:
            continue
        if value.get("messages"):
            tried = facts[MESSAGES_TRIED].setdefault(value[ENTRY], {})
            tried.update(dict.fromkeys(value["messages"], 1))
        for fact in _outcomes(value, {one.fault for one in begun.struck}):
            facts[fact][value[ENTRY]] = 1
    for target, places in facts.get(PLACES, {}).items():
        facts[PLACES][target] = dict(places)
    return facts


def _outcomes(value: Mapping[str, Any], struck: Collection[str]) -> list[str]:
    """Return the facts that count an entry, during which these kinds of fault have `struck`."""
    fault, place = fault_and_place(target_and_fault(value[ENTRY])[1])
    effect = "kill-process" if isinstance(place, ChildPlace) else _EFFECTS.get(fault)
    has_struck = effect is None or effect in struck
    if isinstance(place, FilePlace) and effect in CRASHES:  # other crashes only lead up to it
        has_struck = has_struck and bool(value.get("struck"))
    if fault == "maintenance":
        has_struck = all(map(value["counts"].get, _failed_maintenance(value["counts"])))
    # Of a program that syncs all, this power loss takes no more than any other.
    has_no_files = fault == AFTER_FIRST_START and FIRST_FILES_LOST not in value["counts"]
    has_struck = has_struck and not has_no_files and _has_its_install(fault, place, value)
    facts = [ENTRIES_BEGUN, *[ENTRIES_STRUCK] * has_struck]
    if value.get("is_cut_short") or value.get("messages_left"):
        return facts
    if has_struck:
        return [*facts, ENTRIES_DONE]
    if value.get("messages"):  # its last kinds did not recur, and no kind gets a second turn
        return [*facts, ENTRIES_MISSED, ENTRIES_DONE, ENTRIES_VOID]
    # A place was seen, so it is there. Only a child may live for no longer than its job.
    may_be_void = not place or (isinstance(place, ChildPlace) and place.moment == IDLE)
    is_void = may_be_void and (has_no_files or not value["nodes"])
    return [*facts, ENTRIES_DONE, ENTRIES_VOID] if is_void else [*facts, ENTRIES_MISSED]


def _has_its_install(fault: str, place: Place | None, value: Mapping[str, Any]) -> bool:
    """Return whether an entry has seen the install of a snapshot that it is about, if any."""
    sizes = [install["bytes"] for install in value.get(INSTALLS, ())]
    if fault == LARGE_TRANSFER:
        return max(sizes, default=0) >= LARGE_BYTES
    if isinstance(place, FilePlace) and place.phase in (RECEIVING, INSTALLING):
        return bool(sizes) and (fault != "partition" or FILES_AWAITED in value["counts"])
    return bool(sizes) or fault != TRANSFER


def _failed_maintenance(counts: Collection[str]) -> list[str]:
    """Return the names that count the successes of those operations which have also failed."""
    return [name.removeprefix("failed ") for name in counts if name.startswith("failed ")]
