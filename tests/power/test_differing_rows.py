"""A run in which replicas differ names the rows, not only that they do."""

import pytest

from reprise.cluster.reference.bugs.catalogue import get
from reprise.commands.campaign.search.reference.bug_score import scenario_of
from reprise.commands.campaign.subjects.single_run import run_seed
from reprise.harness.store import Store

pytestmark = pytest.mark.slow

SEED = 6
"""A seed with which the scenario of the bug fails."""


def test_rows_that_a_replica_lost_are_named(tmp_path):
    """A replica that skipped an entry after a power loss lacks what the entry added (R-B1)."""
    bug = get("R-B1")
    results = run_seed(
        scenario_of(bug, bug.scenario, SEED), Store(tmp_path), "20260101T000000.000Z"
    )
    first = results.checkers["agreement"].evidence[0]
    [row] = first["rows"]
    assert row["key"] == "set"
    assert set(row["expected"]) - set(row["actual"])
    assert row["expected_entry"] <= first["index"]
