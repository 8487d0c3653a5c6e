"""Whether the model in examples/applications/beanstalkd finds a lost job in beanstalkd 1.12.

    python benchmarks/beanstalkd_bug.py [--seeds 40]

A kill loses the job because an old binlog is unlinked too early. The load was chosen after reading
the source. The control unlinks after the next fsync, and must pass the same seeds. Large files
would be no control: each start begins a file, so they are compacted too.

The exit code is 1 if the bug is missed, or the control does not pass.
"""

import argparse
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import reprise

ROOT = Path(__file__).resolve().parents[1]
CONTROL_SEEDS_MIN = 6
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


def search(folder: Path, seeds: int, store: Path) -> reprise.Result:
    """Search the system in `folder`, in simulation."""
    return reprise.search(
        str(folder / "delayed.py"),
        system=str(folder / "system.py"),
        world="sim",
        seed=1,
        seeds=seeds,
        jobs=1,
        store=store,
    )


def copy_mended(mended: Path) -> None:
    """Copy the example, and preload a library that delays each unlink."""
    shutil.copytree(EXAMPLE, mended)
    library, system = mended / "later.so", mended / "system.py"
    build = ["cc", "-shared", "-fPIC", "-o", library, "-x", "c", "-"]
    subprocess.run(build, input=UNLINK_AFTER_FSYNC, text=True, check=True)
    preloading = f'["env", "LD_PRELOAD={library}", "beanstalkd"'
    system.write_text(system.read_text().replace('["beanstalkd"', preloading))


def main() -> None:
    """Search the server and its control."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--seeds", type=int, default=40)
    parser.add_argument("--store", type=Path, default=Path("store/beanstalkd"))
    given = parser.parse_args()
    found = search(EXAMPLE, given.seeds, given.store)
    if found.valid is not False or {finding["invariant"] for finding in found.findings} != {
        "model"
    }:
        sys.exit(f"the search has missed the bug: valid={found.valid}")
    print(f"seed {found.data['seed']} breaks the model: {found.folder}", flush=True)
    with tempfile.TemporaryDirectory() as folder:
        mended = Path(folder, "mended")
        copy_mended(mended)
        control = search(mended, max(CONTROL_SEEDS_MIN, found.data["seed"]), given.store)
    print(f"the control: valid={control.valid}")
    sys.exit(control.valid is not True)


if __name__ == "__main__":
    main()
