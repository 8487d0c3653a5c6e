"""Libraries that not every installation has: ``./reprise`` fetches them at their first use, and a
package names the extra that has them.
"""

import importlib.util
import os
import subprocess
import sys
from pathlib import Path

from cluster.command_name import CALLED
from cluster.systems.missing_library import install_command
from harness.errors import UserMistake

CLIENTS = {
    "mariadb": "pymysql",
    "mysql": "pymysql",
    "nats": "nats",
    "postgresql": "asyncpg",
    "pysyncobj": "pysyncobj",
    "rabbitmq": "aiormq",
    "tarantool": "asynctnt",
    "zookeeper": "kazoo",
}
"""Module of `cluster.systems`, or protocol -> the library of its client."""

_ROOT = Path(__file__).resolve().parents[2]


def require(library: str, extra: str, purpose: str) -> None:
    """Return if `library` is installed, or has been fetched. Raises UserMistake with what to do."""
    if (
        spec := importlib.util.find_spec(library)
    ) and spec.origin:  # not just a folder of this name
        return
    lacking = f"{purpose} needs {library}, which"
    if Path(sys.prefix).resolve() != (_ROOT / ".venv").resolve():
        command = install_command(f"reprise-harness[{extra}]")
        raise UserMistake(f"{lacking} is not installed; install the extra: {command}")
    sys.stderr.write(f"reprise: fetching {library} for {purpose} (once)\n")
    script, lock = _ROOT / "commands" / "cli" / "environment.py", _ROOT / "requirements.lock"
    words = [sys.executable, "-I", str(script), str(_ROOT), str(lock), library]
    impatient = {"PIP_RETRIES": "1", **os.environ}
    if subprocess.run(words, env=impatient, capture_output=True, check=False).returncode != 0:
        raise UserMistake(f"{lacking} could not be fetched; with a network, run: {CALLED} fetch")
    importlib.invalidate_caches()


def require_client(kind: type, name: str) -> None:
    """`require` the library of the shipped system or protocol that the system `kind` builds on."""
    modules = [base.__module__.removeprefix("cluster.systems.") for base in kind.__mro__]
    for one in CLIENTS.keys() & {
        *modules,
        getattr(getattr(kind, "description", None), "protocol", ""),
    }:
        require(CLIENTS[one], "systems", f"the system {name}")


def fetch_compiler() -> None:
    """Get numba for the checkers, or say that they go on without it."""
    try:
        require("numba", "speed", "a fast check of this history")
    except UserMistake as lacking:
        sys.stderr.write(f"reprise: going on more slowly: {lacking}\n")
