"""Builds the Python wheels of a reference node's program and its dependencies, for the Python of
the Docker image in which it will run.

They are made on this machine, so that building the image needs no network. Dependencies have the
same versions as those of the harness, so that bugs found in simulation are searched for with the
same SQLite.
"""

from __future__ import annotations

import sys
import tempfile
import tomllib
import venv
from collections.abc import Sequence
from importlib.metadata import version
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.python_path import IMPORT_FOLDER
from reprise.cluster.systems.compose.engine import IMAGE_S
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.waits import run_within

IMAGE = Path(__file__).parents[3] / "image"
"""The folder with the Dockerfile."""

_QUIET = ("--quiet", "--disable-pip-version-check")
_COMMANDS = ("reprise/reference_client.py", "reprise/reference_node.py")
_DEPENDENCIES = ("apsw", "crc32c", "msgspec")
_ENCRYPTION = ("cffi", "cryptography", "pycparser")
"""What data keys need; installed here with the extra ``encryption``."""


class ImagePython(msgspec.Struct, frozen=True):
    """The Python of an image: version (3.11), machine (x86_64), and minor version of glibc 2."""

    version: str
    machine: str
    glibc: int

    def platforms(self) -> list[str]:
        """Return the platform tags of wheels that fit, newest first (PEP 600)."""
        newest_first = range(self.glibc, 4, -1)
        tags = [f"manylinux_2_{minor}_{self.machine}" for minor in newest_first]
        return [*tags, f"manylinux2014_{self.machine}"]


def pins() -> list[str]:
    """Return the dependencies of a node, with the installed versions."""
    encryption = _ENCRYPTION if find_spec("cryptography") is not None else ()
    return [f"{name}=={version(name)}" for name in (*_DEPENDENCIES, *encryption)]


def program_sources() -> list[Path]:
    """Return the files and folders that the wheel of a node's program has."""
    return [*map(Path, _wheel_table(_build_configuration())["force-include"])]


def _build_configuration() -> dict[str, Any]:
    """Return that of `IMAGE` with absolute paths, and with the commands for Compose's nodes.

    The file cannot name these: a checkout has them in another folder than an installed package.
    """
    configuration = tomllib.loads((IMAGE / "pyproject.toml").read_text())
    wheel = _wheel_table(configuration)
    included = {IMAGE / source: target for source, target in wheel["force-include"].items()}
    included |= {IMPORT_FOLDER / module: module for module in _COMMANDS}
    wheel["force-include"] = {str(path.resolve()): target for path, target in included.items()}
    return configuration


def _wheel_table(configuration: dict[str, Any]) -> Any:
    return configuration["tool"]["hatch"]["build"]["targets"]["wheel"]


def make_wheels(directory: Path, python: ImagePython) -> None:
    """Put wheels for `python` into the folders ``program`` and ``dependencies`` of `directory`.

    Raises WorldFailed with pip's output.
    """
    with tempfile.TemporaryDirectory(prefix="reprise-node-") as project:
        Path(project, "pyproject.toml").write_bytes(msgspec.toml.encode(_build_configuration()))
        _run_pip("wheel", "--wheel-dir", str(directory / "program"), project)
    fetch_wheels(directory / "dependencies", python, pins())


def fetch_wheels(directory: Path, python: ImagePython, wanted: Sequence[str]) -> None:
    """Put wheels of `wanted` (``name==version``) for `python` into `directory`.

    Raises WorldFailed with pip's output.
    """
    fitting = ["--only-binary=:all:", "--python-version", python.version]
    for tag in python.platforms():
        fitting += ["--platform", tag]
    _run_pip("download", *fitting, "--dest", str(directory), *wanted)


def _pip(scratch: Path) -> list[str]:
    """Return the command for pip. Environments made by uv have no pip; then make one
    in `scratch`.
    """
    if find_spec("pip") is not None:
        return [sys.executable, "-m", "pip"]
    venv.create(scratch / "venv", with_pip=True)
    return [str(scratch / "venv" / "bin" / "python"), "-m", "pip"]


def _run_pip(action: str, *arguments: str) -> None:
    with tempfile.TemporaryDirectory(prefix="reprise-pip-") as scratch:
        command = [*_pip(Path(scratch)), action, *_QUIET, "--no-deps", *arguments]
        done = run_within(IMAGE_S, f"pip {action}", command)
    if done.returncode != 0:
        raise WorldFailed(f"cannot make wheels for the nodes; pip says: {done.stderr.strip()}")
