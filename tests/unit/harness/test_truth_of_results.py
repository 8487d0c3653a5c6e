"""``assert`` on a result or a verdict passes only if it is valid; ``reprise.run`` takes
a scenario.
"""

from __future__ import annotations

import json
import pickle

import msgspec
import numpy as np
import pytest

import reprise
from reprise.commands.campaign.systems.validation import check_system
from reprise.harness.checkers.checker import check_safely
from reprise.harness.scenario import Scenario

SCENARIO = (
    'workload = "set"\nnodes = 1\ntime_limit_s = 1.0\nnemesis = ["none"]\n[options]\n'
    "loss_percent = 0\n"
)


def result_with(valid, folder):
    (folder / "results.json").write_text(json.dumps({"valid": valid}))
    return reprise.load(folder)


@pytest.mark.parametrize("valid", [True, False, "unknown"])
def test_only_a_pass_is_true(valid, tmp_path):
    """Of results, verdicts and their `valid`, which still compares as before."""
    for result in (result_with(valid, tmp_path), reprise.Verdict(valid=valid)):
        assert bool(result) is bool(result.valid) is (valid is True)
        assert result.valid == valid
        assert (result.valid is True, result.valid is False) == (valid is True, valid is False)


def test_a_run_that_did_not_finish_is_false(tmp_path):
    """It has no verdict."""
    (tmp_path / "scenario.toml").write_text(SCENARIO)

    assert not reprise.load(tmp_path)


def test_unknown_is_still_a_text():
    """It is printed, stored, sent and looked up as one, and stays false on the way."""
    verdict = reprise.Verdict(valid="unknown")
    valid = verdict.valid

    assert (f"{valid}", repr(valid), json.dumps(valid)) == ("unknown", "'unknown'", '"unknown"')
    assert {"unknown": 1}[valid] == 1
    assert not msgspec.json.decode(msgspec.json.encode(verdict), type=reprise.Verdict).valid
    assert not pickle.loads(pickle.dumps(verdict)).valid


@pytest.mark.parametrize(
    ("given", "valid"),
    [(np.False_, False), (0, False), (np.True_, True), (None, "unknown"), ("invalid", "unknown")],
)
def test_a_checker_does_not_pass_by_returning_something_else(given, valid):
    """What is false is invalid, and what is no verdict is unknown."""

    class Own:
        name = "own"

        def check(self, run):
            return reprise.Verdict(valid=given)

    found = check_safely(Own(), None).valid

    assert (found, found is False) == (valid, valid is False)


@pytest.mark.slow
def test_a_scenario_is_a_file_or_its_text(tmp_path):
    """Both are the same run; settings override keys and add to options."""
    file = tmp_path / "one.toml"
    file.write_text(SCENARIO)
    more = {"store": tmp_path / "store", "seed": 7, "options": {"durability": "every"}}

    results = [reprise.run(scenario=given, **more) for given in (file, str(file), SCENARIO)]

    assert all(results)
    assert len({result.data["fingerprint"] for result in results}) == 1
    assert results[0].scenario["seed"] == 7
    assert results[0].scenario["options"] == {"loss_percent": 0, "durability": "every"}


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ({}, "either a workload or a scenario"),
        ({"workload": "set", "scenario": SCENARIO}, "either a workload or a scenario"),
        ({"scenario": "missing.toml"}, "missing.toml"),
        ({"scenario": ""}, "either a workload or a scenario"),
        ({"scenario": SCENARIO, "compat": None}, "no scenario can have"),
        ({"scenario": SCENARIO, "options": "a=b"}, "options: give a dict"),
        ({"scenario": "\ufeffworkload = 5\n"}, "workload: 5"),
        ({"scenario": 5}, "a path or TOML text"),
        ({"scenario": "workload = 5"}, "workload"),
        ({"scenario": "nodes = 3\n"}, "workload"),
    ],
)
def test_a_wrong_scenario_is_refused(given, words, tmp_path):
    """With an error of the harness, before anything is stored."""
    with pytest.raises(reprise.HarnessError, match=words):
        reprise.run(**given, store=tmp_path / "store")

    assert not (tmp_path / "store").exists()


def test_a_check_takes_the_options_of_a_model_by_the_names_of_the_command(tmp_path):
    """Another name is refused with those that exist."""
    file = tmp_path / "bank.edn"
    file.write_text(
        "{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value {0 5, 1 5}}\n"
    )

    assert reprise.check(file, "bank", total_amount=10)
    assert reprise.check(file, "bank", total_amount=11).valid is False
    with pytest.raises(reprise.HarnessError, match="total_amount"):
        reprise.check(file, "bank", total_amont=10)


def test_a_promise_for_a_misspelt_workload_is_refused(tmp_path):
    """The system would be checked against a stronger promise than it makes."""
    file = tmp_path / "db.toml"
    file.write_text(
        '[system]\nprotocol = "redis"\ncommand = ["db"]\npromises = {sett = "durable"}\n'
    )

    with pytest.raises(reprise.HarnessError, match="no workload 'sett'; write 'set'"):
        check_system(Scenario(workload="set", system=str(file), world="local", nodes=1))
