"""Results are typed values, which files and ``--json`` hold as flat objects."""

from __future__ import annotations

import json
import pickle
from pathlib import Path

import pytest

from reprise.harness.checkers.checker import UNKNOWN, verdict_word
from reprise.harness.run_result import RunResult, Summary
from reprise.harness.store import NotARunFolder, RunFolder
from reprise.harness.version import FORMAT

STORED = {
    "format": FORMAT,
    "of_a_later_release": [1],
    "checkers": {"mine": {"evidence": [{"what": "lost"}], "valid": False, "more": 1}},
    "valid": False,
    "plan": None,
    "search": {"seeds": 7},
}


def test_stored_results_are_read_as_they_were_written(tmp_path: Path) -> None:
    """Checkers and the search are typed too, also in another process."""
    folder, result = RunFolder(tmp_path), RunResult.from_json(STORED)
    folder.write_results(result)

    read = pickle.loads(pickle.dumps(folder.read_results()))

    assert read == result
    assert read.valid is False
    assert read.checkers["mine"].evidence == [{"what": "lost"}]
    assert (read.search.seeds, read.search.is_search) == (7, True)
    assert not Summary.of_run(read).is_search


def test_the_json_of_a_stored_run_keeps_fields_that_this_release_does_not_know(tmp_path) -> None:
    """Users get it as ``Result.data``."""
    folder = RunFolder(tmp_path)
    folder.results.write_text(json.dumps(STORED))

    assert folder.read_results_as_json() == STORED
    assert folder.read_results() == RunResult.from_json(STORED)


@pytest.mark.parametrize("fields", [{"valid": True, "nodes": 3}, {"valid": "yes"}, {"seed": 1}])
def test_a_field_of_the_wrong_type_or_no_verdict_is_damage(tmp_path, fields) -> None:
    """No later code has to doubt the type of a field."""
    folder = RunFolder(tmp_path)
    folder.results.write_text(json.dumps({"format": FORMAT, **fields}))

    with pytest.raises(NotARunFolder, match="is damaged"):
        folder.read_results()


def test_json_has_the_empty_fields_of_its_own_kind_of_result_only() -> None:
    """A program can rely on ``evidence`` and ``causes``, and tell a search by ``seeds``."""
    run = RunResult(name="set", workload="set")
    of_run = Summary.of_run(run).as_json()
    of_search = Summary.of_run(run, seeds=1, runs={"begun": 1}).as_json()

    assert of_run == run.as_json()
    assert (of_run["valid"], of_run["format"], of_run["seed"]) == ("unknown", FORMAT, 0)
    assert of_run["evidence"] == of_search["causes"] == of_search["accepted"] == []
    assert of_search["seeds"] == 1
    assert of_run.keys().isdisjoint({"seeds", "causes", "system", "program", "search"})


def test_a_missing_or_null_field_has_a_default_that_no_other_result_shares() -> None:
    """Changing it changes no other result."""
    result = RunResult.from_json(STORED)
    result.facts["kills"] = 1

    assert (result.plan, RunResult.from_json(STORED).facts) == ({}, {})


def test_a_result_is_changed_by_making_a_copy() -> None:
    """An attribute cannot be set, and a copy cannot get a field that does not exist."""
    result = RunResult(valid=True, seed=1)

    assert result.replace(valid=False) == RunResult(valid=False, seed=1)
    assert result.valid is True
    with pytest.raises(AttributeError):
        result.seed = 2
    with pytest.raises(TypeError):
        result.replace(sead=2)


def test_each_verdict_has_its_word() -> None:
    """Both forms of unknown have the same word."""
    words = [verdict_word(valid) for valid in (True, False, "unknown", UNKNOWN)]

    assert words == ["valid", "invalid", "unknown", "unknown"]
