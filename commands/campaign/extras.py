"""What commands need of the libraries that not every installation has: ``./reprise`` fetches them
before the work begins, and a package names the extra that has them.
"""

import importlib.util
import sys
from pathlib import Path
from types import ModuleType

from cluster.systems.missing_library import install_command
from cluster.systems.named_libraries import CLIENTS, fetch_for_file
from cluster.systems.optional_libraries import fetch, is_installed
from harness.errors import UserMistake
from harness.scenario import Scenario, workloads_in
from harness.user_files import load_module
from workloads.catalogue import WORKLOADS

_OF_WORLDS = {"docker": ["docker"], "ssh": ["paramiko", "tenacity"]}


def require(library: str, extra: str, purpose: str) -> None:
    """Return if `library` is installed, or has been fetched. Raises UserMistake with what to do."""
    _fetch_or_refuse([library], purpose)
    spec = importlib.util.find_spec(library)
    if spec is None or spec.origin is None:  # or just a folder of this name
        command = install_command(f"reprise-harness[{extra}]")
        raise UserMistake(
            f"{purpose} needs {library}, which is not installed; install the extra: {command}"
        )


def require_client(kind: type, name: str) -> None:
    """`require` the library of the shipped system or protocol that the system `kind` builds on."""
    modules = [base.__module__.removeprefix("cluster.systems.") for base in kind.__mro__]
    protocol = getattr(getattr(kind, "description", None), "protocol", "")
    for module in sorted(CLIENTS.keys() & {*modules, protocol}):
        require(CLIENTS[module], "systems", f"the system {name}")


def load_with_libraries(file: Path) -> ModuleType:
    """Fetch the libraries that a Python file of the user names, and load it. Raises UserMistake."""
    try:
        fetch_for_file(file)
    except ImportError as lacking:
        raise UserMistake(str(lacking)) from None
    return load_module(file)


def require_encryption(workload: str) -> None:
    """`require` the cipher if `workload` has data keys. Without it the nodes would seem broken."""
    if workload in WORKLOADS and WORKLOADS[workload].encryption:
        require("cryptography", "encryption", f"the workload {workload}")


def fetch_for_scenario(scenario: Scenario) -> None:
    """Fetch what its nodes, world and checkers would import during a run. Raises UserMistake."""
    require_encryption(scenario.workload)
    _fetch_or_refuse(_OF_WORLDS.get(scenario.world, []), f"--world {scenario.world}")
    if "wr" in workloads_in(scenario.workload):
        fetch_solver()


def fetch_solver() -> None:
    """Get the solver for version orders, which few histories need."""
    _fetch_or_go_on(["pysat"], "the check of transactions")


def fetch_plotting() -> bool:
    """Get what draws PNG files, and return whether it is there."""
    libraries = ["matplotlib", "pandas"]
    _fetch_or_go_on(libraries, "plotting")
    return all(map(is_installed, libraries))


def fetch_compiler() -> None:
    """Get numba for the checkers, or say that they go on without it."""
    try:
        require("numba", "speed", "a fast check of this history")
    except UserMistake as lacking:
        sys.stderr.write(f"reprise: going on more slowly: {lacking}\n")


def _fetch_or_refuse(libraries: list[str], purpose: str) -> None:
    try:
        fetch(libraries, purpose)
    except ImportError as lacking:
        raise UserMistake(str(lacking)) from None


def _fetch_or_go_on(libraries: list[str], purpose: str) -> None:
    try:
        fetch(libraries, purpose)
    except ImportError as lacking:
        sys.stderr.write(f"reprise: going on, but {lacking}\n")
