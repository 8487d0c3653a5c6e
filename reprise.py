"""The public API of Reprise: ``import reprise``. Every other module is internal and may change.

* Systems: `System`, `Node`, `Fail`.
* Runs: `run`, `search`, `replay`, `shrink`, `Result`, `Answer`, `load`, `load_nights`, `check`,
  `load_history`, `Operation`, `HarnessError`, `find_project`.
* Workloads: `Workload`, and the generators of operations `any_of`, `cycle`, `delay`, `each_thread`,
  `limit`, `mix`, `phases`, `repeat`, `stagger`, `time_limit`, `until_ok`.
* Checkers: `Checker`, `Run`, `Verdict`, `finding`.
* Faults: `Nemesis`, `Package`, `World`.

docs/python.md has examples.
"""

from cluster.systems.system import Fail, Node, System
from cluster.worlds.world import World
from commands.campaign.project.lookup import find_project
from commands.cli.programs import Result, check, load, replay, run, search, shrink
from harness.checkers.checker import Checker, Run, Verdict
from harness.checkers.evidence import finding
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
    "Checker",
    "Fail",
    "HarnessError",
    "Nemesis",
    "Node",
    "Operation",
    "Package",
    "Result",
    "Run",
    "System",
    "Verdict",
    "Workload",
    "World",
    "__version__",
    "any_of",
    "check",
    "cycle",
    "delay",
    "each_thread",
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
