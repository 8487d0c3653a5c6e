"""Build a container image for the tiny server that ``reprise doctor`` tests, from this machine's
Python, ``sh`` and ``cp``.

It needs neither a registry nor a build, and is removed after its use.
"""

from __future__ import annotations

import os
import re
import secrets
import shutil
import signal
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from reprise.cluster.systems.compose.engine import output_of

_SERVER = Path(__file__).with_name("server.py")
_PYTHON = os.path.realpath(sys.executable)
COMMAND = [_PYTHON, "-BS", "-X", "utf8", "/server.py"]
"""Starts the server in the image."""

_LIST_MODULES = """
import sys, encodings.ascii, server
print(sys.path[-1])  # Python looks for lib-dynload even if it needs nothing from it
for module in sys.modules.values():
    if module is not server:
        print(getattr(module, "__file__", ""))
"""


@contextmanager
def probe_image(folder: Path) -> Iterator[str]:
    """Give Docker the image, and yield its tag. Raises ValueError if Docker fails."""
    archive = folder / "image.tar"
    with tarfile.open(archive, "w", dereference=True) as image:
        for name, file in _files().items():
            image.add(file, name, recursive=False, filter=_owned_by_root)
    tag = f"reprise-doctor:{secrets.token_hex(8)}"
    try:
        with _uninterrupted():
            output_of(["docker", "import", "-c", "ENV LD_LIBRARY_PATH=/lib", str(archive), tag])
        yield tag
    finally:
        with _uninterrupted(), suppress(ValueError):
            _remove(tag)


def _files() -> dict[str, str]:
    """Return the files of the image: path there -> path here."""
    listed = _output([_PYTHON, "-BES", "-X", "utf8", "-c", _LIST_MODULES])
    modules = [file for file in listed.splitlines() if os.path.exists(file)]  # noqa: PTH110 - Path("") exists
    programs = {f"/bin/{name}": shutil.which(name) or name for name in ("sh", "cp")}
    programs[_PYTHON] = _PYTHON
    extensions = [file for file in modules if file.endswith(".so")]
    linked = _output(["ldd", *programs.values(), *extensions])
    loaders = re.findall(r"^\s+(/\S+) ", linked, re.MULTILINE)
    libraries = re.findall(r"(\S+) => (/.*) \(0x", linked)
    return {
        "/server.py": str(_SERVER),
        **programs,
        **{os.path.normpath(file): file for file in [*modules, *loaders]},
        **{f"/lib/{Path(name).name}": file for name, file in libraries},
    }


def _output(command: list[str]) -> str:
    # ldd ends with an error if one of the programs is linked statically.
    done = subprocess.run(command, cwd=_SERVER.parent, capture_output=True, check=False)
    return os.fsdecode(done.stdout)


def _owned_by_root(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = 0
    return member


def _remove(tag: str) -> None:
    """Remove the image, and the container that an interrupted export of it has left."""
    listed = output_of(["docker", "ps", "--all", "--quiet", "--filter", f"ancestor={tag}"])
    if containers := listed.split():
        output_of(["docker", "rm", *containers])
    output_of(["docker", "rmi", tag])


@contextmanager
def _uninterrupted() -> Iterator[None]:
    """Put off the end of the probe: the daemon would go on with a request that we gave up."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
