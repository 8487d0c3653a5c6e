"""Which changes a run has executed, and which commits a night lists."""

import pytest

from reprise.commands.campaign.project.commits import commits_between
from reprise.harness.records.changes import hunks_of
from reprise.harness.records.night_evidence import Commit

OLD = "LIMIT = 1\n\n\ndef store(row):\n    write(row)\n    sync()\n    return row\n"


@pytest.mark.parametrize(
    ("old", "new", "executed", "expected"),
    [
        ("sync()", "flush()", {5, 6}, ("store", True)),
        ("sync()", "flush()", {5}, ("store", False)),
        ("    sync()\n", "", {5, 6}, ("store", True)),
        ("    sync()\n", "", set(), ("store", False)),
        ("sync()", "# sync()", {5, 7}, ("store", True)),
        ("LIMIT = 1", "LIMIT = 2", {5, 6}, ("", False)),
    ],
)
def test_a_change_counts_as_executed_if_the_run_came_to_it(old, new, executed, expected):
    """That includes the place of a line which was removed."""
    [hunk] = hunks_of("a.py", OLD, OLD.replace(old, new), executed, [])

    assert (hunk.function, hunk.is_executed) == expected


def test_a_folder_without_the_good_commit_gives_no_list(tmp_path):
    """An empty list would say that nothing has changed."""
    assert commits_between(tmp_path, "a" * 40, Commit("b" * 40)) is None
