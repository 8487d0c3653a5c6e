"""Results are records with typed attributes, and the dicts that files and older programs hold."""

from __future__ import annotations

import json
import pickle
from pathlib import Path

import pytest

from reprise.harness.checkers.checker import UNKNOWN, verdict_word
from reprise.harness.run_result import RunResult, Summary
from reprise.harness.store import RunFolder
from reprise.harness.version import FORMAT

STORED = {
    "format": FORMAT,
    "of_a_later_release": [1],
    "checkers": {"mine": {"evidence": [{"what": "lost"}], "valid": False, "more": 1}},
    "valid": False,
    "plan": None,
    "search": {"seeds": 7},
}


def test_stored_results_are_written_back_byte_for_byte(tmp_path: Path) -> None:
    """Unknown keys, missing keys and the order of keys survive reading and writing."""
    folder = RunFolder(tmp_path)
    folder.write_results(STORED)
    before = folder.results.read_bytes()

    folder.write_results(folder.read_results())

    assert folder.results.read_bytes() == before
    assert json.dumps(folder.read_results()) == json.dumps(STORED)


def test_fields_are_attributes_at_every_depth() -> None:
    """Checkers and the search are records too, also in another process."""
    result = pickle.loads(pickle.dumps(RunResult.of(STORED)))

    assert result.valid is result["valid"] is False
    assert result.checkers["mine"].evidence == [{"what": "lost"}]
    assert (result.search.seeds, result.search.is_search) == (7, True)
    assert not Summary.of(result).is_search


def test_a_missing_or_null_field_has_a_default_that_no_other_record_shares() -> None:
    """Reading a default adds no key, and changing it changes no other record."""
    result = RunResult.of(STORED)
    result.facts["kills"] = 1

    assert (result.plan, result.facts, RunResult().facts) == ({}, {}, {})
    assert result == STORED


def test_a_record_is_changed_by_making_a_copy() -> None:
    """An attribute cannot be set; a copy keeps the place of old keys and has new ones last."""
    result = RunResult(valid=True, seed=1)

    assert list(result.replace(command="again", valid=False)) == ["valid", "seed", "command"]
    assert result == {"valid": True, "seed": 1}
    with pytest.raises(AttributeError):
        result.seed = 2


def test_each_verdict_has_its_word() -> None:
    """Both forms of unknown have the same word."""
    words = [verdict_word(valid) for valid in (True, False, "unknown", UNKNOWN)]

    assert words == ["valid", "invalid", "unknown", "unknown"]
