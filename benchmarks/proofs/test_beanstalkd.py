"""The model in examples/applications/beanstalkd finds a lost job in Debian's beanstalkd 1.12."""

import shutil
import subprocess

import pytest
from page_commands import ROOT

import reprise

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.long("systems")]

EXAMPLE = ROOT / "examples/applications/beanstalkd"
UNLINK_AFTER_FSYNC = """
#include <fcntl.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static char *waiting[1 << 16];
static int count;

int unlink(const char *path) {
    waiting[count++] = strdup(path);
    return 0;
}

int fsync(int file) {
    int result = syscall(SYS_fsync, file);
    for (int i = 0; i < count; i++) unlinkat(AT_FDCWD, waiting[i], 0);
    count = 0;
    return result;
}
"""


def search(folder, seeds, store):
    return reprise.search(
        str(folder / "delayed.py"),
        system=str(folder / "system.py"),
        world="sim",
        seed=1,
        seeds=seeds,
        jobs=1,
        store=store,
    )


def test_a_kill_loses_a_job_because_an_old_binlog_is_unlinked_too_early(tmp_path):
    """The load was chosen after reading its source. The control unlinks after the next fsync.

    Large files would be no control: each start begins a file, so they are compacted too.
    """
    mended = shutil.copytree(EXAMPLE, tmp_path / "mended")
    library, system = mended / "later.so", mended / "system.py"
    build = ["cc", "-shared", "-fPIC", "-o", library, "-x", "c", "-"]
    subprocess.run(build, input=UNLINK_AFTER_FSYNC, text=True, check=True)
    preloading = f'["env", "LD_PRELOAD={library}", "beanstalkd"'
    system.write_text(system.read_text().replace('["beanstalkd"', preloading))

    found = search(EXAMPLE, 40, tmp_path / "store")
    control = search(mended, max(6, found.data["seed"]), tmp_path / "store")

    assert found.valid is False
    assert {one["invariant"] for one in found.findings} == {"model"}
    assert control.valid is True
