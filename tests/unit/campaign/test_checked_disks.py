"""The verdict on crash states that were checked without a test run."""

import pytest

from reprise.commands.campaign.judge.checked_disks import judge_disks


@pytest.mark.parametrize(
    ("has_failure", "gaps", "disk_doubt", "expected"),
    [
        (False, [], "", (True, [])),
        (False, [], "refused", (True, [])),
        (False, ["late", "late"], "", ("unknown", ["late"])),
        (True, ["late"], "", (False, ["late"])),
        (True, ["late"], "refused", ("unknown", ["refused", "late"])),
    ],
)
def test_a_gap_prevents_a_pass_and_a_doubt_about_the_disk_a_failure(
    has_failure, gaps, disk_doubt, expected
):
    """A gap does not excuse a failure, and a refused call without a failure harms nothing."""
    assert judge_disks(has_failure=has_failure, gaps=gaps, disk_doubt=disk_doubt) == expected
