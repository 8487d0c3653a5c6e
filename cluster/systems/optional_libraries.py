"""The libraries that the ``.venv`` of a checkout gets at their first use, and how it gets them.

An import fetches its library, unless another library makes it. Nodes and simulated clients have no
network, so `named_libraries` and `commands.campaign.extras` fetch for them before a run.
Any Python of ``.venv`` may load this file under another name, so it imports none of our packages.
"""

from __future__ import annotations

import importlib
import inspect
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Iterable
from importlib.machinery import PathFinder
from pathlib import Path
from types import FrameType

LIBRARIES = {
    "PIL": "pillow",
    "anyio": "anyio",
    "asyncpg": "asyncpg",
    "asynctnt": "asynctnt",
    "bcrypt": "bcrypt",
    "blinker": "blinker",
    "certifi": "certifi",
    "cffi": "cffi",
    "charset_normalizer": "charset-normalizer",
    "cryptography": "cryptography",
    "dateutil": "python-dateutil",
    "dns": "dnspython",
    "docker": "docker cryptography",  # the image of the nodes has it only if we have it
    "flask": "flask",
    "h11": "h11",
    "httpcore": "httpcore",
    "httpx": "httpx",
    "idna": "idna",
    "invoke": "invoke",
    "itsdangerous": "itsdangerous",
    "kazoo": "kazoo",
    "matplotlib": "matplotlib",
    "nacl": "pynacl",
    "nats": "nats-py",
    "packaging": "packaging",
    "pandas": "pandas matplotlib",  # for DataFrame.plot
    "paramiko": "paramiko tenacity",
    "pymysql": "pymysql cryptography",  # for the passwords of MySQL 8
    "pyparsing": "pyparsing",
    "pysat": "python-sat",
    "pysyncobj": "pysyncobj",
    "requests": "requests",
    "six": "six",
    "tenacity": "tenacity",
    "typing_extensions": "typing-extensions",
    "urllib3": "urllib3",
    "werkzeug": "werkzeug",
    "yaml": "pyyaml",
}
"""Module -> the packages that its import fetches. Others, such as the large numba, come only with a
call of `fetch`, and have the name of their module.
"""

_ROOT = Path(__file__).resolve().parents[2]
_ENVIRONMENT = str((_ROOT / ".venv").resolve())
_OF_PYTHON = (f"{Path(os.__file__).parent}/", "<frozen ")
_failed: set[str] = set()
"""Libraries that this process does not wait for a second time."""
_waits_s: list[float] = []
_is_forbidden = False


def forbid_fetching() -> None:
    """Let this process neither fetch nor look for what is missing."""
    global _is_forbidden  # noqa: PLW0603 - it holds for the whole process
    _is_forbidden = True


def can_fetch() -> bool:
    """Return whether this is the Python of a checkout."""
    return not _is_forbidden and os.path.realpath(sys.prefix) == _ENVIRONMENT


def is_installed(library: str) -> bool:
    """Return whether there is a module `library`, and not just a folder of this name."""
    spec = PathFinder.find_spec(library)
    return spec is not None and spec.origin is not None


def fetch(libraries: Iterable[str], purpose: str) -> None:
    """In a checkout, install those of `libraries` that are missing, at their locked versions.

    Raises ImportError with what to do; see `is_failed_fetch`.
    """
    if not can_fetch():
        return
    missing = sorted(library for library in libraries if not is_installed(library))
    if not missing:
        return
    names = ", ".join(missing)
    if os.access(_ROOT, os.W_OK) and _failed.isdisjoint(missing):
        sys.stderr.write(f"reprise: fetching {names} for {purpose} (once)\n")
        if _install(missing):
            return
    _failed.update(missing)
    script = shlex.quote(os.environ.get("REPRISE_CALLED_AS", str(_ROOT / "reprise")))
    raise ModuleNotFoundError(
        f"{purpose} needs {names}, which could not be fetched; with a network, run: {script} fetch",
        path=_ENVIRONMENT,
    )


def is_failed_fetch(error: BaseException) -> bool:
    """Return whether `fetch` has raised `error`, under either name of this module."""
    return isinstance(error, ImportError) and error.path == _ENVIRONMENT


def fetching_s() -> float:
    """Return how long this process has waited in `fetch`. No budget should pay for that."""
    return sum(_waits_s)


def _install(libraries: list[str]) -> bool:
    packages = [name for library in libraries for name in LIBRARIES.get(library, library).split()]
    script, lock = _ROOT / "commands" / "cli" / "environment.py", _ROOT / "requirements.lock"
    began_s = time.monotonic()
    installer = subprocess.run(
        [sys.executable, "-I", str(script), str(_ROOT), str(lock), *packages],
        env={"PIP_RETRIES": "1", **os.environ},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        check=False,
    )
    _waits_s.append(time.monotonic() - began_s)
    importlib.invalidate_caches()
    return installer.returncode == 0


def before_import(library: str) -> None:
    """Fetch `library` if our code or the user's imports it. The finder in ``reprise.pth`` calls
    this, and leaves the import itself to the next finder.
    """
    is_program = sys.argv[:1] == ["-m"] and library in sys.orig_argv[-len(sys.argv)].split(".")
    file = _importing_file(inspect.currentframe())
    if is_program:
        fetch([library], "this program")
    elif file and not _is_of_a_library(file):
        is_reprise = "REPRISE_CALLED_AS" in os.environ
        fetch([library], "this command" if is_reprise else "this program")


def _is_of_a_library(file: str) -> bool:
    """Return whether `file` came with Python or from an installer, also with ``--target``."""
    folders = [Path(folder) for folder in sys.path if folder and file.startswith(f"{folder}/")]
    return file.startswith(_OF_PYTHON) or any(any(folder.glob("*.dist-info")) for folder in folders)


def _importing_file(frame: FrameType | None) -> str:
    """Return the file that is importing; ``""`` if some code only asks the finder."""
    for _ in ("before_import", "the finder"):
        frame = frame and frame.f_back
    caller = frame
    while frame and frame.f_globals.get("__name__") in ("importlib", "importlib._bootstrap"):
        frame = frame.f_back
    return frame.f_code.co_filename if frame and frame is not caller else ""
