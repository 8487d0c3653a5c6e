"""The code avoids what Python 3.11.2, which Debian 12 has, lacks or gets wrong."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from reprise.cluster.systems.placeholders import unknown_placeholders
from reprise.harness.formats.edn import read_form

ROOT = Path(__file__).parents[2]
PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")
TOO_NEW = {
    "the filters of tarfile came with 3.11.4; use `archives.unpack`": r"filter=\"(data|tar)\"",
    (
        "before 3.11.5 a possessive group keeps what its last, failed round has read; "
        "end it with the alternative (?!), which goes back"
    ): r"(?<!\|\(\?!\))\)([*+?]|\{[\d,]+\})\+",
}


@pytest.mark.slow
@pytest.mark.parametrize("reason", TOO_NEW)
def test_the_source_has_nothing_that_needs_a_newer_python(reason: str) -> None:
    """Each pattern says what to write instead."""
    files = [file for package in PACKAGES for file in (ROOT / package).rglob("*.py")]

    assert [file for file in files if re.search(TOO_NEW[reason], file.read_text())] == []


def test_patterns_with_possessive_groups_read_what_they_should() -> None:
    """Python 3.11.2 read these texts differently."""
    assert read_form("#<Object 1>,:next")[1] == len("#<Object 1>")
    assert unknown_placeholders(['{a:[{other}"{}'], ()) == ["other"]
    assert read_form("[1 2 3 4 5 6 7 8 9 10]")[0] == [*range(1, 11)]
