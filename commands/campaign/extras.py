"""Make sure that the optional libraries are installed which a system's client, encrypted data or
the fast checkers need. They are extras of the package, so not every installation has them.
"""

import sys

from reprise.harness import fetching
from reprise.harness.errors import UserMistake
from reprise.harness.fetching import require
from reprise.harness.scenario import Scenario
from reprise.workloads.catalogue import WORKLOADS

_CIPHER = "cryptography"

CLIENTS = {
    "mariadb": "pymysql",
    "mongodb": "bson",
    "mysql": "pymysql",
    "nats": "nats",
    "postgresql": "asyncpg",
    "pysyncobj": "pysyncobj",
    "rabbitmq": "aiormq",
    "tarantool": "asynctnt",
    "zookeeper": "kazoo",
}
"""Module of `cluster.systems`, or protocol -> the library of its client."""


def require_client(kind: type, name: str) -> None:
    """`require` the library of the shipped system or protocol that the system `kind` builds on."""
    modules = [base.__module__.removeprefix("reprise.cluster.systems.") for base in kind.__mro__]
    protocol = getattr(getattr(kind, "description", None), "protocol", "")
    for module in sorted(CLIENTS.keys() & {*modules, protocol}):
        require(CLIENTS[module], extra="systems", purpose=f"the system {name}")


def has_cipher() -> bool:
    """Return whether the library of the extra ``encryption`` is installed."""
    return fetching.is_installed(_CIPHER)


def require_encryption(scenario: Scenario) -> None:
    """`require` the cipher if `scenario` has data keys. Without it the nodes would seem broken."""
    workload = scenario.workload
    if workload in WORKLOADS and WORKLOADS[workload].has_keys(scenario.options):
        is_chosen = not WORKLOADS[workload].encryption
        purpose = "a cluster with data keys" if is_chosen else f"the workload {workload}"
        require(_CIPHER, extra="encryption", purpose=purpose)


def fetch_compiler() -> None:
    """Get numba for the checkers, or say that they go on without it."""
    try:
        require("numba", extra="speed", purpose="a fast check of this history")
    except UserMistake as lacking:
        sys.stderr.write(f"reprise: going on more slowly: {lacking}\n")
