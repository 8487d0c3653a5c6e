"""Copies Reprise's own code to the remote hosts of the world ``ssh``, which only need Python. There
it runs as the *agent*, which starts a node and injects its faults, and as a node of the reference
cluster.

There are two archives, named by the hash of their content. ``program`` is the package `cluster`;
``dependencies`` are unpacked wheels for the host's Python, processor and C library. Both are made
here, stored in ``~/.reprise/bundles`` on the host, and copied only if they are missing there: after
a change of our code that is ``program`` with 300 KB. Programs older than a week are removed when a
new one is copied.
"""

from __future__ import annotations

import hashlib
import io
import platform
import shlex
import tarfile
import tempfile
import zipfile
from pathlib import Path

import msgspec

from reprise.cluster.atomic_files import replacing
from reprise.cluster.python_path import IMPORT_FOLDER, ROOT
from reprise.cluster.user_cache import cache_folder
from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.hosts.docker.wheels import ImagePython, fetch_wheels, pins
from reprise.cluster.worlds.hosts.ssh.connection import HostConnection
from reprise.cluster.worlds.linux.cleanup import lists_directory
from reprise.cluster.worlds.linux.clock_library import built_library

_PYTHONS = ("python3", "python3.14", "python3.13", "python3.12", "python3.11")
_PYTHON_VERSION = (
    "import sys, platform; sys.version_info >= (3, 11) or sys.exit(1); "
    "print(sys.executable, '%d.%d' % sys.version_info[:2], platform.machine(),"
    " platform.libc_ver()[1].partition('.')[2] or 0)"
)
_UNPACK = """
import os, shutil, sys, tarfile, tempfile, time
place = sys.argv[1]
os.makedirs(os.path.dirname(place), mode=0o700, exist_ok=True)
scratch = tempfile.mkdtemp(dir=os.path.dirname(place))
try:
    with tarfile.open(fileobj=sys.stdin.buffer, mode="r|gz") as archive:
        archive.extractall(scratch)
    if not os.path.exists(place):
        os.rename(scratch, place)
        os.utime(place)
    for old in os.scandir(os.path.dirname(place)):
        if old.name.startswith("program-") and old.stat().st_mtime < time.time() - 7 * 86400:
            shutil.rmtree(old.path)
finally:
    shutil.rmtree(scratch, ignore_errors=True)
"""
_FOLDER = "$HOME/.reprise/bundles/{}"
"""Expanded by the shell on the host."""


class HostPython(msgspec.Struct, frozen=True):
    """The Python of a host: its path, and which wheels fit."""

    path: str
    fits: ImagePython


class Bundles(msgspec.Struct, frozen=True):
    """The two archives for one kind of host: names and contents (tar.gz)."""

    archives: tuple[tuple[str, bytes], ...]

    @staticmethod
    def make(python: ImagePython) -> Bundles:
        """Return the bundles for `python`.

        Dependencies are fetched once, and cached. Raises WorldFailed.
        """
        return Bundles((_program(python), _dependencies(python)))


def find_python(connection: HostConnection) -> HostPython:
    """Return the host's Python. Raises WorldMissing if none can run a node."""
    tries = " || ".join(
        f"{name} -c {shlex.quote(_PYTHON_VERSION)} 2>/dev/null" for name in _PYTHONS
    )
    exit_code, output = connection.run(tries)
    words = output.split()
    if exit_code != 0 or len(words) != 4:
        raise WorldMissing(
            f"{connection.target.shown} has no Python 3.11 or later", "apt-get install -y python3"
        )
    path, version, machine, glibc = words
    if glibc == "0":
        raise WorldMissing(f"{connection.target.shown} has no glibc: no binary wheels fit it")
    return HostPython(path, ImagePython(version, machine, int(glibc)))


def launch_script(python: HostPython, bundles: Bundles, *, as_root: bool = False) -> str:
    """Return the shell script that starts an agent, after `upload`.

    With `as_root` it uses sudo, if the user is not root and needs no password.
    """
    path = ":".join(_FOLDER.format(name) for name, _ in bundles.archives)
    agent = f"{shlex.quote(python.path)} -m reprise.cluster.worlds.ssh_agent"
    script = f'export PYTHONPATH="{path}"; '
    if as_root:
        script += (
            'mkdir -p "$HOME/.reprise/runs"; '  # as the user, who also has runs without sudo
            'if [ "$(id -u)" != 0 ] && sudo -n true 2>/dev/null; then '
            f'exec sudo -n env PYTHONPATH="$PYTHONPATH" HOME="$HOME" {agent}; fi; '
        )
    return f"{script}exec {agent}"


def upload(connection: HostConnection, python: HostPython, bundles: Bundles) -> None:
    """Copy the archives that the host does not have. Raises WorldFailed."""
    tests = [f'test -d "{_FOLDER.format(name)}" || echo {name}' for name, _ in bundles.archives]
    _, missing = connection.run("; ".join(tests))
    for name, archive in bundles.archives:
        if name not in missing.split():
            continue
        unpack = f'{shlex.join([python.path, "-c", _UNPACK])} "{_FOLDER.format(name)}"'
        exit_code, output = connection.run(unpack, archive)
        if exit_code != 0:
            error = output.rpartition("\n")[2]
            raise WorldFailed(f"cannot copy the program to {connection.target.shown}: {error}")


def _program(python: ImagePython) -> tuple[str, bytes]:
    files = {"reprise/__init__.py": IMPORT_FOLDER / "reprise/__init__.py"} | {
        f"reprise/{path.relative_to(ROOT).as_posix()}": path
        for path in sorted((ROOT / "cluster").rglob("*"))
        if path.suffix in {".py", ".c"} and path.is_file()
    }
    library = _clock_library(python)
    if library is not None:
        files[f"reprise/cluster/worlds/linux/{library.name}"] = library
    content = io.BytesIO()
    digest = hashlib.sha256()
    with tarfile.open(fileobj=content, mode="w:gz") as archive:
        for name, path in files.items():
            archive.add(path, name, recursive=False)
            digest.update(f"{name}\0".encode() + path.read_bytes())
    return f"program-{digest.hexdigest()[:12]}", content.getvalue()


def _clock_library(python: ImagePython) -> Path | None:
    """Return the clock library built here, if the host can use it: then it needs no compiler."""
    local_glibc = int(platform.libc_ver()[1].partition(".")[2] or 0)
    if python.machine != platform.machine() or not 0 < local_glibc <= python.glibc:
        return None
    try:
        return built_library(lists_directory() / "libraries")
    except WorldMissing:
        return None


def _dependencies(python: ImagePython) -> tuple[str, bytes]:
    wanted = pins()
    words = "\0".join([*wanted, python.version, python.machine, str(python.glibc)])
    name = f"dependencies-{hashlib.sha256(words.encode()).hexdigest()[:12]}"
    cached = cache_folder() / f"{name}.tar.gz"
    if not cached.exists():
        with tempfile.TemporaryDirectory(prefix="reprise-wheels-") as scratch:
            fetch_wheels(Path(scratch) / "wheels", python, wanted)
            modules = Path(scratch) / "modules"
            for wheel in sorted((Path(scratch) / "wheels").glob("*.whl")):
                zipfile.ZipFile(wheel).extractall(modules)  # noqa: S202 - as pip does
            cached.parent.mkdir(parents=True, exist_ok=True)
            with replacing(cached) as draft, tarfile.open(draft, "w:gz") as archive:
                archive.add(modules, ".")
    return name, cached.read_bytes()
