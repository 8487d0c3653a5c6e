"""The public API of Reprise: ``import reprise``. Every other module is internal and may change.

* Systems: `System`, `Service`, `Node`, `Fail`, `BadReply`, `decoding`, and the clients
  `MySQLClient`, `PostgreSQLClient`, `RedisClient`.
* Runs: `run`, `search`, `replay`, `shrink`, `Result`, `Answer`, `load`, `load_nights`, `check`,
  `load_history`, `Operation`, `HarnessError`, `find_project`.
* Crash states of any program: `explore`.
* Workloads: `Workload`, and the generators of operations `any_of`, `cycle`, `delay`, `each_thread`,
  `limit`, `mix`, `phases`, `repeat`, `stagger`, `time_limit`, `until_ok`.
* Checkers: `Checker`, `Run`, `Verdict`, `finding`, `Traits`, and those that ship: `Bank`,
  `CounterSums`, `DurableRegisters`, `FencedLock`, `Linearizability`, `SetFull`, `Watch`.
* Faults: `Nemesis`, `Package`, `World`.

docs/python.md has examples.
"""

from cluster.systems.mariadb import Client as MySQLClient
from cluster.systems.postgresql import Client as PostgreSQLClient
from cluster.systems.redis import Client as RedisClient
from cluster.systems.replies import BadReply, decoding
from cluster.systems.system import Fail, Node, Service, System
from cluster.worlds.world import World
from commands.campaign.project.lookup import find_project
from commands.cli.programs import Result, check, explore, load, replay, run, search, shrink
from harness.check.durable_registers import DurableRegisters
from harness.check.run_checker import Linearizability
from harness.checkers.checker import Checker, Run, Verdict
from harness.checkers.evidence import finding
from harness.checkers.objects.bank import Bank
from harness.checkers.objects.counter_sums import CounterSums
from harness.checkers.objects.fenced_lock import FencedLock
from harness.checkers.objects.set_full import SetFull
from harness.checkers.objects.watch import Watch
from harness.checkers.traits import Traits
from harness.errors import HarnessError
from harness.generator import (
    any_of,
    cycle,
    delay,
    each_thread,
    limit,
    mix,
    phases,
    repeat,
    stagger,
    time_limit,
    until_ok,
)
from harness.history.journal import load_history
from harness.history.operation import Operation
from harness.runner.client import Nemesis
from harness.runner.test import Workload
from harness.version import VERSION
from nemesis.package import Package
from reports.results.nights import load_nights
from reprise_child import Answer

__version__ = VERSION

__all__ = [
    "Answer",
    "BadReply",
    "Bank",
    "Checker",
    "CounterSums",
    "DurableRegisters",
    "Fail",
    "FencedLock",
    "HarnessError",
    "Linearizability",
    "MySQLClient",
    "Nemesis",
    "Node",
    "Operation",
    "Package",
    "PostgreSQLClient",
    "RedisClient",
    "Result",
    "Run",
    "Service",
    "SetFull",
    "System",
    "Traits",
    "Verdict",
    "Watch",
    "Workload",
    "World",
    "__version__",
    "any_of",
    "check",
    "cycle",
    "decoding",
    "delay",
    "each_thread",
    "explore",
    "find_project",
    "finding",
    "limit",
    "load",
    "load_history",
    "load_nights",
    "mix",
    "phases",
    "repeat",
    "replay",
    "run",
    "search",
    "shrink",
    "stagger",
    "time_limit",
    "until_ok",
]
