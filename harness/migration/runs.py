"""Migrate the files of a run: its results, trace, coverage and list of project files. Pure.

A field that was only added needs no code here, since it has its default. So an old run has no
``sightings`` even if it has causes.
"""

from collections import Counter
from collections.abc import Callable, Mapping
from typing import Any, Final

from reprise.harness.checkers.invariant_names import name_of
from reprise.harness.migration.causes import signature_from_text
from reprise.harness.migration.traits import migrated_traits
from reprise.harness.version import FORMAT

_TEXT_FIELDS: Final = ("checker", "what", "invariant", "signed_as", "message", "crash_point")

_ENDS_OF_FAULTS: Final = frozenset(
    {"catch-up", "clock-rate-reset", "clock-right", "disarm", "disk-heal", "dropped", "heal"}
    | {"heal-disk", "limit-lifted", "reset-clocks", "resume", "start"}
)
"""The actions in the fact ``faults`` that are no faults, beside those that begin with ``stop-``."""

_ADDED_TO_EVENTS: Final[Mapping[tuple[str, int], tuple[int, list[Any]]]] = {
    ("committed", 7): (3, [0, 0, []]),
    ("fault", 7): (3, [0]),
    ("installed", 7): (3, [""]),
    ("snapshot", 8): (4, [-1, []]),
    ("snapshot", 9): (5, [[]]),
}
"""(kind, length) of an old trace event -> position and values of the fields that it lacks."""


def migrated_results(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ``results.json`` of a run in today's form."""
    results = {**_with_causes_and_facts(stored), "format": FORMAT}
    results.pop("workload_rules", None)
    if "checkers" in stored:
        # The checker of a counter was stored a second time, under the name "linearizable".
        results["checkers"] = {
            name: _checker(name, checker)
            for name, checker in stored["checkers"].items()
            if not checker.get("same_as")
        }
    if "evidence" in stored:
        results["evidence"] = [*map(_finding, stored["evidence"])]
    if stored.get("sightings"):
        results["sightings"] = [*map(with_signature, stored["sightings"])]
    if stored.get("search"):
        results["search"] = _search(stored["search"])
    return results


def migrated_event(event: list[Any]) -> list[Any]:
    """Return a trace event with the fields that were added after it was written."""
    if event and (added := _ADDED_TO_EVENTS.get((event[0], len(event)))):
        position, values = added
        return [*event[:position], *values, *event[position:]]
    return event


def migrated_coverage(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ``coverage.json`` of a search in today's form."""
    return {**stored, "causes": [*map(_cause_group, stored["causes"])]}


def migrated_project(stored: Mapping[str, Any], head_of: Callable[[str], bytes]) -> dict[str, Any]:
    """Return ``project.json`` with its executable files, which were once not recorded.

    `head_of` returns the first bytes of a file's copy.
    """
    if stored.get("executable") is not None:
        return dict(stored)
    programs = [name for name in stored["files"] if head_of(name).startswith((b"#!", b"\x7fELF"))]
    return {**stored, "executable": programs}


def with_signature(record: Mapping[str, Any]) -> dict[str, Any]:
    """Return a group of runs or a sighting with the signature of its ``cause``, which is a text."""
    return {**record, "signature": record.get("signature") or signature_from_text(record["cause"])}


def migrated_facts(facts: Mapping[str, Any]) -> dict[str, Any]:
    """Return `facts` with ``faults_struck``, whose counts were once spread over four facts.

    The table ``faults`` did not tell whether a fault had an effect. ``counts_idle_faults`` says so,
    because the proof of a fix must not wait for a fault that has never mattered.
    """
    if "faults_struck" in facts:
        return dict(facts)
    counts = Counter({name: n for name, n in facts.get("faults", {}).items() if _is_fault(name)})
    added: dict[str, Any] = {"counts_idle_faults": True} if counts else {}
    counts["kill"] = facts.get("kills", 0)
    counts["power"] = facts.get("power_losses", 0)
    counts["membership-change"] = facts.get("membership_changes", 0)
    return {**facts, "faults_struck": dict(+counts), **added} if +counts else dict(facts)


def _is_fault(action: str) -> bool:
    name = action.replace("_", "-")
    return name not in _ENDS_OF_FAULTS and not name.startswith("stop-")


def _with_causes_and_facts(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Migrate the fields that a run and the totals of a search have in common."""
    migrated = dict(stored)
    for field in ("accepted", "set_aside"):
        if stored.get(field):
            migrated[field] = [*map(with_signature, stored[field])]
    if stored.get("facts"):
        migrated["facts"] = migrated_facts(stored["facts"])
    return migrated


def _checker(name: str, stored: Mapping[str, Any]) -> dict[str, Any]:
    checker = {field: value for field, value in stored.items() if field != "traits"}
    if traits := migrated_traits(name, stored):
        checker["traits"] = traits
    if stored.get("evidence"):
        checker["evidence"] = [*map(_finding, stored["evidence"])]
    return checker


def _finding(stored: Mapping[str, Any]) -> dict[str, Any]:
    """The findings of users were stored unchecked, so a field of a signature may be no text."""
    texts = {field: str(stored[field]) for field in _TEXT_FIELDS if stored.get(field) is not None}
    return {field: value for field, value in stored.items() if field != "former_message"} | texts


def _search(stored: Mapping[str, Any]) -> dict[str, Any]:
    search = _with_causes_and_facts(stored)
    if stored.get("causes"):
        search["causes"] = [*map(_cause_group, stored["causes"])]
        search.setdefault("violations", _violations(search["causes"]))
    if stored.get("never"):
        search.setdefault("gaps", stored["never"])
    return search


def _violations(causes: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """A search stored only its causes, and not each rule that it had broken."""
    violations = []
    for group in causes:
        if group["valid"] is False:
            checker, rule = group["signature"]["checker"], group["signature"]["anomaly"]
            broken = {
                "checker": checker,
                "invariant": rule,
                "meaning": f"{checker}: {name_of(rule)}",
            }
            violations.append({**broken, "seed": group["seed"], "run": group.get("run", "")})
    return violations


def _cause_group(stored: Mapping[str, Any]) -> dict[str, Any]:
    """A group had nothing about accepting it, and its verdict only at the end of its cause."""
    valid = "unknown" if stored["cause"].endswith(": unknown") else False
    added = {"valid": valid, "known": "", "checker": "", "rough_entry": ""}
    return {"entries": [], "windows": [], **added, **with_signature(stored)}
