"""Whether other seeds repeat a failure as it is shrunk, or as it was found."""

import pytest

from reprise.commands.campaign.shrink.steadiness import is_steady, is_whole_run_steadier
from reprise.harness.records.shrunk import FailureRate


@pytest.mark.parametrize(
    ("failed", "runs", "expected"), [(1, 1, False), (5, 10, True), (5, 11, False)]
)
def test_only_a_rate_that_is_high_and_measured_needs_no_comparison(failed, runs, expected):
    """Its own seed always fails."""
    assert is_steady(FailureRate(failed, runs)) is expected


@pytest.mark.parametrize(
    ("whole", "shrunk", "is_complete", "expected"),
    [
        (5, 1, True, True),
        (5, 3, True, False),
        (5, 3, False, True),
        (2, 3, False, False),
        (0, 0, True, False),
        (0, 0, False, True),
    ],
)
def test_in_doubt_only_a_completely_shrunk_run_is_repeated(whole, shrunk, is_complete, expected):
    """One that is half done is hardly quicker, and has the timing of one seed."""
    rates = FailureRate(whole, 6), FailureRate(shrunk, 20)

    assert is_whole_run_steadier(*rates, is_complete=is_complete) is expected
