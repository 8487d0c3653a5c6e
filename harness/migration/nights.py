"""Migrate the files of nightly runs: journal, observations, results and memory. Pure.

An observation says which causes one part of a night has seen, and the memory is what all nights of
a plan have shown. For nights that stored no observations, see `harness.records.journal_migration`.
"""

from collections.abc import Mapping
from typing import Any, Final

from reprise.harness.migration.causes import signature_from_entry, signature_from_words
from reprise.harness.migration.scenarios import migrated_fault, migrated_options
from reprise.harness.version import FORMAT

_KINDS_OF_EXPLORE: Final = (
    "not synced before it was acknowledged",
    "reordered",
    "not atomic",
    "error not handled",
    "no recovery",
)
"""How the signature of a cause begins if an exploration has found it."""


def migrated_beginning(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the first line of a journal in today's form.

    Its ``inputs`` match no hash, so an interrupted night is never continued. Its checkpoints need
    no migration then, and no folder mixes two formats.
    """
    seed = stored.get("seed") or stored["at_s"]
    return {**stored, "inputs": "of format 1", "seed": seed, "format": FORMAT}


def migrated_observation(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return an observation in today's form."""
    return {
        **stored,
        "program": _program(stored.get("program", {})),
        "seen": [*map(_seen_cause, stored.get("seen", ()))],
        "format": FORMAT,
    }


def migrated_memory(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the memory of a plan in today's form."""
    causes = [
        {
            **cause,
            "example": _seen_cause(cause["example"]),
            "example_options": migrated_options(cause["example_options"]),
            "program": _program(cause["program"]),
        }
        for cause in stored.get("causes", ())
    ]
    return {**stored, "causes": causes, "format": FORMAT}


def migrated_list_progress(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return how far a search has come with its faults. The file had nothing but these tables."""
    progress = {
        fact: {migrated_fault(name): count for name, count in table.items()}
        for fact, table in stored.items()
    }
    return {"progress": progress, "format": FORMAT}


def migrated_night_results(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ``results.json`` of a night in today's form."""
    causes = [*map(_cause_row, stored.get("causes", ()))]
    return {"code": "", **stored, "causes": causes, "format": FORMAT}


def signature_of_night(words: str, world: str) -> dict[str, str]:
    """Return the signature that a night has stored as `words`. An exploration has no `world`."""
    signature = signature_from_words(words)
    is_explored = signature["checker"] in _KINDS_OF_EXPLORE and not world
    return signature_from_entry(words) if is_explored else signature


def _program(stored: Mapping[str, Any]) -> dict[str, Any]:
    return {**stored, "options": migrated_options(stored.get("options", {}))}


def _seen_cause(stored: Mapping[str, Any]) -> dict[str, Any]:
    """A signature that was stored only as text may also lack its message."""
    cause = stored.get("cause") or signature_of_night(stored["signature"], stored.get("world", ""))
    was_text = "cause" not in stored or stored.get("is_from_text") or stored.get("is_rough")
    return {**stored, "cause": cause, "is_partial": bool(was_text)}


def _cause_row(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Each cause had a card of its own on the page."""
    row = {field: value for field, value in stored.items() if field != "is_in_doubt"}
    cause = stored.get("cause") or signature_of_night(stored["signature"], "")
    return {**row, "cause": cause, "card": stored.get("card") or stored["id"]}
