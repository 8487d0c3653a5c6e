"""Wrong wall clocks for real programs: a preloaded library, and a file with the clock's error.

The library (``clock_library.c``, which defines the reading) is built by the host's C compiler when
it is first needed and cached by the hash of its source. Processes map the file, so writing it
changes their clocks at once. The machine's own clock is never set.
"""

from __future__ import annotations

import mmap
import os
import platform
import shutil
import struct
import time
from hashlib import blake2b
from pathlib import Path

from reprise.cluster.worlds.errors import WorldUnavailable
from reprise.cluster.worlds.linux.machine_speed import slowness
from reprise.cluster.worlds.waits import TOOL_S, run_within

SOURCE = Path(__file__).with_suffix(".c")
_COMPILERS = ("cc", "gcc", "clang")
_INSTALL = "apt-get install gcc libc6-dev"
_CLOCK = struct.Struct("=Qqqq")
"""``struct clock``: version, offset, start of the drift, drift."""


def built_library(cache: Path) -> Path:
    """Return the library; build it into `cache` unless it is there or beside its source.

    Raises WorldMissing without a C compiler.
    """
    source = SOURCE.read_bytes()
    name = blake2b(source + platform.machine().encode(), digest_size=8).hexdigest()
    library = cache / f"reprise-clock-{name}.so"
    for built in (library, SOURCE.with_name(library.name)):
        if built.exists():
            return built
    compiler = next(filter(shutil.which, _COMPILERS), None)
    if compiler is None:
        raise WorldUnavailable(
            "wrong wall clocks need a C compiler, to build a library that changes clock readings",
            _INSTALL,
        )
    cache.mkdir(parents=True, exist_ok=True)
    unfinished = library.with_suffix(f".{os.getpid()}")
    done = run_within(
        TOOL_S * slowness(),
        "the compiler of the library for clocks",
        [
            compiler,
            "-O2",
            "-Wall",
            "-shared",
            "-fPIC",
            "-o",
            unfinished,
            SOURCE,
            "-ldl",
            "-lpthread",
        ],
    )
    if done.returncode != 0:
        error = " ".join(done.stderr.strip().splitlines()[:1])
        raise WorldUnavailable(
            f"wrong wall clocks need a library that {compiler} cannot build: {error}", _INSTALL
        )
    unfinished.rename(library)
    return library


def environment(library: Path | str, clock: Path | str) -> dict[str, str]:
    """Return the environment variables for a program; both paths as that program sees them."""
    return {"LD_PRELOAD": str(library), "REPRISE_CLOCK": str(clock)}


class ClockFile:
    """The error of one node's wall clock, at first none.

    Programs may map the file before `set` is called.
    """

    def __init__(self, path: Path) -> None:
        path.write_bytes(_CLOCK.pack(0, 0, 0, 0))
        with path.open("r+b") as file:
            self._shared = mmap.mmap(file.fileno(), _CLOCK.size)
        self._version = 0

    def set(self, offset_ns: int, drift_ppm: int) -> None:
        """Set the clock off by `offset_ns`, drifting from now on by `drift_ppm`; zeros correct it.

        The version is odd while the values change; readers repeat until they see the same even
        version twice.
        """
        since_ns = time.monotonic_ns()
        self._write_version()
        _CLOCK.pack_into(self._shared, 0, self._version, offset_ns, since_ns, drift_ppm)
        self._write_version()

    def close(self) -> None:
        """Unmap the file; its content stays."""
        self._shared.close()

    def _write_version(self) -> None:
        self._version += 1
        struct.pack_into("=Q", self._shared, 0, self._version)
