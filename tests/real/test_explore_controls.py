"""A pass of ``explore --run`` needs a check that can fail, and a disk that is not at fault."""

from __future__ import annotations

import os

import pytest
from explored_programs import LONG, explored

import reprise
from reprise.cluster.worlds.linux import abi

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("explore")]

RUN = "for n in 1 2; do echo $n >>{data}/log; sync {data}/log {data}; echo $n; done"


@pytest.mark.parametrize(
    ("check", "more", "code"),
    [
        ("test -d {data}", (), 2),
        ("cat {data}/log || true", (), 2),
        ("! test -s {output} || grep -qxFf {output} {data}/log", (), 0),
        ("! grep -qsav '^[12]$' {data}/log", ("--only", "kills"), 0),
    ],
    ids=["accepts all", "ignores what it reads", "rejects an empty disk", "rejects garbage"],
)
def test_a_check_must_reject_an_empty_disk_or_garbage(tmp_path, check, more, code):
    """One that accepts both has tested nothing."""
    found = explored(tmp_path, RUN, check, *more)

    assert found["code"] == code
    assert any("random bytes" in reason for reason in found["unknown"]) == bool(code)


def test_a_check_in_python_gets_the_same_control(tmp_path):
    """So does `chaos.explore`, and an entry of a night: all use one explorer."""

    def run(data):
        for number in range(2):
            (data / "marker").write_text("written")
            os.write(1, b"%d\n" % number)

    answer = reprise.explore(run, lambda _data, _output: True, store=tmp_path, budget=LONG)

    assert answer.data["valid"] == "unknown"


def test_crash_states_have_extended_attributes(tmp_path):
    """A store that keeps its checksums in them is correct."""

    def run(data):
        for number in range(2):
            file = os.open(data / "new", os.O_CREAT | os.O_WRONLY)
            os.write(file, b"%d" % number)
            os.setxattr(file, "user.copy", b"%d" % number)
            os.fsync(file)
            (data / "new").rename(data / "db")
            os.fsync(os.open(data, os.O_RDONLY))
            os.write(1, b"%d\n" % number)

    def check(data, output):
        return not output or (data / "db").read_bytes() == os.getxattr(data / "db", "user.copy")

    assert reprise.explore(run, check, store=tmp_path, budget=LONG).data["valid"] is True


def test_a_failure_after_a_refused_call_is_unknown(tmp_path):
    """The program could have synced if its call had worked."""

    def run(data):
        for number in range(2):
            (data / "db").write_text("written")
            abi.libc.renameat2(abi.AT_CWD, bytes(data / "db"), abi.AT_CWD, bytes(data / "old"), 4)
            os.write(1, b"%d\n" % number)

    def check(data, output):
        return not output or (data / "db").read_text() == "written"

    found = reprise.explore(run, check, store=tmp_path, budget=LONG).data

    assert found["valid"] == "unknown"
    assert "RENAME_WHITEOUT" in found["unknown"][0]
