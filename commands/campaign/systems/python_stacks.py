"""Read the Python stacks of a node's process with py-spy, which only reads its memory. Reports show
them for a node that was crashed or is stuck.

`explore` lets Python print its own stack. That needs code in the program, which would change a
simulated run.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import NamedTemporaryFile

from reprise.cluster.worlds.disks.recording.source_lines import SourceLine

_PYTHON = re.compile(rb"/(lib)?python(\d[\d.]*[a-z]?)?(\.so[\d.]*)?$", re.MULTILINE)
"""A copy in a virtual environment has no version in its name."""
_TIMEOUT_S = 10


class NoStack(Exception):
    """Says why there is no stack, and what to do."""


def runs_python(pid: int) -> bool:
    """Return whether a process has loaded CPython."""
    return bool(_PYTHON.search(Path(f"/proc/{pid}/maps").read_bytes()))


def find_py_spy() -> str | None:
    """Return the path of py-spy. The one that was installed with Reprise need not be in PATH."""
    return shutil.which("py-spy", path=Path(sys.executable).parent) or shutil.which("py-spy")


def python_threads(pid: int, supervisor: int) -> dict[int, list[SourceLine]]:
    """Return the calls of each thread by its ``pthread_t``: the newest thread and the innermost
    call first. `supervisor` is that of a simulation, else 0. Raises NoStack.
    """
    dump = [_py_spy(), "dump", "--nonblocking", "--json", "--pid", str(pid)]
    try:
        with _finding_libpython(pid, supervisor) as prefix:
            done = subprocess.run(
                [*prefix, *dump], capture_output=True, check=True, timeout=_TIMEOUT_S
            )
    except subprocess.CalledProcessError as failure:
        reason = failure.stderr.decode(errors="replace").partition("\n")[0]
        raise NoStack(f"py-spy cannot read this Python ({reason}); try replay --debug") from None
    return {
        thread["thread_id"]: [
            SourceLine(frame["filename"], frame["line"], frame["name"])
            for frame in thread["frames"]
        ]
        for thread in json.loads(done.stdout)
    }


def _py_spy() -> str:
    if (found := find_py_spy()) is None:
        raise NoStack("py-spy is missing; install it with pip, and replay the run")
    return found


@contextmanager
def _finding_libpython(pid: int, supervisor: int) -> Iterator[list[str]]:
    """Yield the words to put before py-spy, so that it finds the libpython of a container.

    py-spy puts the root folder of the process before the paths in its memory map. After a chroot
    they have it already. So py-spy gets a map without it, in a mount namespace of its own.
    """
    maps = Path(f"/proc/{pid}/maps")
    root = os.fsencode(maps.with_name("root").readlink())
    inside, count = re.subn(rb" %b(?=/.*/libpython)" % re.escape(root), b" ", maps.read_bytes())
    if not count:
        yield []
        return
    as_supervisor = ["nsenter", f"--target={supervisor}", "--user", "--preserve-credentials"]
    with NamedTemporaryFile(buffering=0) as file:
        file.write(inside)
        script = f'mount --bind "$0" {maps} && exec "$@"'
        unshared = ["unshare", "--mount", "sh", "-c", script, file.name]
        yield [*as_supervisor, *unshared] if supervisor and os.geteuid() else unshared
