"""The model in examples/applications/beanstalkd finds a lost job in Debian's beanstalkd 1.12."""

import pytest
from page_commands import ROOT

import reprise

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.long("systems")]

EXAMPLE = ROOT / "examples/applications/beanstalkd"


@pytest.mark.parametrize(
    ("binlog_bytes", "seeds", "valid"), [(4096, 40, False), (10 << 20, 6, True)]
)
def test_a_kill_loses_a_job_only_where_the_binlog_is_compacted(
    binlog_bytes, seeds, valid, tmp_path
):
    """The load was chosen after reading its source. Large files are the control."""
    found = reprise.search(
        str(EXAMPLE / "delayed.py"),
        system=str(EXAMPLE / "system.py"),
        world="sim",
        options={"binlog_bytes": binlog_bytes},
        seed=1,
        seeds=seeds,
        jobs=1,
        store=tmp_path,
    )

    assert found.valid is valid
    assert {one["invariant"] for one in found.findings} == (set() if valid else {"model"})
