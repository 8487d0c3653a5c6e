"""Searches whose runs outlast the budget: a broken program gets no pass, and a correct one does."""

import pytest

from tests.real.test_search_keeps_evidence import search

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("proofs")]

PLACES = ["--world local", "--world sim", "--scheduler local"]


@pytest.mark.parametrize(
    "words",
    [
        "-o bug=hangs-at-restart",
        "-o bug=hangs-at-restart --scheduler local",
        "-o bug=spins-at-restart --world sim",
        "-o bug=key-stays-locked --time-limit 3",
    ],
)
def test_a_node_or_key_that_never_comes_back_lets_no_search_pass(tmp_path, words):
    """Its seeds without a restart are valid, and the others may not end in time."""
    code, _, text = search(tmp_path, f"register --budget 30s {words}")

    assert code in (1, 2), text


@pytest.mark.parametrize("where", PLACES)
def test_a_violation_counts_in_a_run_that_is_longer_than_the_budget(tmp_path, where):
    """No run gets to its time limit."""
    words = "register -o bug=reads-nothing --time-limit 1h --rate 20 --nemesis none --jobs 1"

    code, found, text = search(tmp_path, f"{words} --budget 30s {where}")

    assert (code, found["evidence"][0]["checker"]) == (1, "linearizable"), text


@pytest.mark.parametrize("where", PLACES)
def test_the_correct_store_passes_whatever_the_budget_cuts_off(tmp_path, where):
    """It is the control of the others."""
    code, _, text = search(tmp_path, f"register --budget 30s {where}")

    assert code == 0, text
