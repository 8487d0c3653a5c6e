"""Crashes that look alike get different signatures, and each keeps its own.

``benchmarks/crash_pairs.py --record`` has made the logs: ten runs of each bug, and one after an
edit that moves its lines and renames its file.
"""

import gzip
import json
from pathlib import Path

import pytest

from reprise.cluster.backtraces import crash_behind
from reprise.cluster.error_line import error_line_of
from reprise.harness.checkers.signature import error_and_location, signed_fields

LOGS = json.loads(gzip.decompress(Path(__file__).with_name("crash_logs.json.gz").read_bytes()))


def signature_of(log):
    line = error_line_of(log)
    return error_and_location(signed_fields(line, crash_behind(line, log), ()))


@pytest.mark.slow
@pytest.mark.parametrize("pair", [bug.removesuffix("-a") for bug in LOGS if bug.endswith("-a")])
def test_each_bug_of_a_pair_has_one_signature_of_its_own(pair):
    """It has a place, and that survives the edit."""
    [first], [second] = ({*map(signature_of, LOGS[f"{pair}-{side}"])} for side in "ab")

    assert first != second
    assert all([*first, *second])


def test_a_supervisor_changes_no_signature():
    """Its last line is not the error."""
    expected = ("KeyError: 'second segment'", "_open_store")

    assert signature_of(LOGS["python-wrapped-b"][0]) == expected
    assert signature_of(LOGS["gunicorn-wrapped-b"][0]) == expected


@pytest.mark.parametrize("bug", ["python-library-a", "java-wrapped-a", "node-promise-a"])
def test_a_backtrace_that_the_program_has_survived_is_not_its_crash(bug):
    """Otherwise it would stand for whatever ends the program later."""
    assert signature_of(LOGS[bug][0] + "FATAL: torn record\n") == ("torn record", "")
