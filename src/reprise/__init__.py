"""The public API of Reprise: ``import reprise``. Every other module is internal and may change.

* Systems: `System`, `Service`, `Node`, `Fail`, `Missing`, `BadReply`, `decoding`, `HttpClient` and
  `redis_client_with`.
* Built-in systems: `Etcd`, `Kvrocks`, `Maelstrom`, `MariaDB`, `MariaDBGalera`, `MongoDB`, `MySQL`,
  `MySQLGroupReplication`, `Nats`, `PostgreSQL`, `PostgreSQLReplica`, `PySyncObj`, `RabbitMQ`,
  `Redis`, `RedisSentinel`, `Tarantool`, `Valkey`, `ZooKeeper`.
* Their clients: `EtcdClient`, `MaelstromClient`, `MongoDBClient`, `MySQLClient`, `NatsClient`,
  `PostgreSQLClient`, `PySyncObjClient`, `RabbitMQClient`, `RedisClient`, `TarantoolClient`,
  `ZooKeeperClient`.
* Runs: `run`, `search`, `replay`, `shrink`, `Result`, `Answer`, `load`, `load_nights`, `check`,
  `load_history`, `Operation`, `HarnessError`, `find_project`.
* Crash states of any program: `explore`.
* Promises: `Promise`, `operation`, `read`, `unique`, `argument_of`, `result_of`, `always`,
  `eventually`, and the types `Action` and `Call`.
* Workloads: `Workload`, and the generators of operations `any_of`, `cycle`, `delay`, `each_thread`,
  `limit`, `mix`, `phases`, `repeat`, `stagger`, `time_limit`, `until_ok`.
* Checkers: `Checker`, `Run`, `Verdict`, `finding`, `Traits`, and those that ship: `Bank`,
  `CounterSums`, `DurableRegisters`, `FencedLock`, `Linearizability`, `SetFull`, `Watch`.
* Faults: `Nemesis`, `Package`, `World`, `LinkFault`.

docs/python.md has examples. A name is loaded at its first use.
"""

import os
from importlib import import_module

# Each node and daemon imports this file at its start, so it spares them `typing` and `pathlib`.
TYPE_CHECKING = False

# In a checkout, the subpackages are folders at the top. Type checkers and editors find them through
# the links beside this file. Python finds them here, so that tracebacks name the real files.
_CHECKOUT = os.path.realpath(f"{__file__}/../../..")
if os.path.isfile(f"{_CHECKOUT}/reprise") and os.path.isdir(f"{_CHECKOUT}/harness"):
    __path__ = [_CHECKOUT, *__path__]

_PLACES = {
    "Etcd": "cluster.systems.etcd",
    "EtcdClient": "cluster.systems.etcd",
    "HttpClient": "cluster.systems.http_client",
    "Kvrocks": "cluster.systems.kvrocks",
    "Maelstrom": "cluster.systems.maelstrom",
    "MaelstromClient": "cluster.systems.maelstrom",
    "MariaDB": "cluster.systems.mariadb",
    "MySQLClient": "cluster.systems.mariadb",
    "MariaDBGalera": "cluster.systems.mariadb_galera",
    "MongoDB": "cluster.systems.mongodb",
    "MongoDBClient": "cluster.systems.mongodb",
    "MySQL": "cluster.systems.mysql",
    "MySQLGroupReplication": "cluster.systems.mysql_group_replication",
    "Nats": "cluster.systems.nats",
    "NatsClient": "cluster.systems.nats",
    "PostgreSQL": "cluster.systems.postgresql",
    "PostgreSQLClient": "cluster.systems.postgresql",
    "PostgreSQLReplica": "cluster.systems.postgresql_replica",
    "PySyncObj": "cluster.systems.pysyncobj",
    "PySyncObjClient": "cluster.systems.pysyncobj",
    "RabbitMQ": "cluster.systems.rabbitmq",
    "RabbitMQClient": "cluster.systems.rabbitmq",
    "Redis": "cluster.systems.redis",
    "RedisClient": "cluster.systems.redis",
    "redis_client_with": "cluster.systems.redis_commands",
    "RedisSentinel": "cluster.systems.redis_sentinel",
    "BadReply": "cluster.systems.replies",
    "decoding": "cluster.systems.replies",
    "Fail": "cluster.systems.system",
    "Missing": "cluster.systems.system",
    "Node": "cluster.systems.system",
    "Service": "cluster.systems.system",
    "System": "cluster.systems.system",
    "Tarantool": "cluster.systems.tarantool",
    "TarantoolClient": "cluster.systems.tarantool",
    "Valkey": "cluster.systems.valkey",
    "ZooKeeper": "cluster.systems.zookeeper",
    "ZooKeeperClient": "cluster.systems.zookeeper",
    "LinkFault": "cluster.worlds.world",
    "World": "cluster.worlds.world",
    "find_project": "commands.campaign.project.lookup",
    "Result": "commands.cli.programs",
    "check": "commands.cli.programs",
    "explore": "commands.cli.programs",
    "load": "commands.cli.programs",
    "replay": "commands.cli.programs",
    "run": "commands.cli.programs",
    "search": "commands.cli.programs",
    "shrink": "commands.cli.programs",
    "DurableRegisters": "harness.check.durable_registers",
    "Linearizability": "harness.check.run_checker",
    "Checker": "harness.checkers.checker",
    "Run": "harness.checkers.checker",
    "Verdict": "harness.checkers.checker",
    "finding": "harness.checkers.evidence",
    "Bank": "harness.checkers.objects.bank",
    "CounterSums": "harness.checkers.objects.counter_sums",
    "FencedLock": "harness.checkers.objects.fenced_lock",
    "SetFull": "harness.checkers.objects.set_full",
    "Watch": "harness.checkers.objects.watch",
    "Traits": "harness.checkers.traits",
    "HarnessError": "harness.errors",
    "any_of": "harness.generator",
    "cycle": "harness.generator",
    "delay": "harness.generator",
    "each_thread": "harness.generator",
    "limit": "harness.generator",
    "mix": "harness.generator",
    "phases": "harness.generator",
    "repeat": "harness.generator",
    "stagger": "harness.generator",
    "time_limit": "harness.generator",
    "until_ok": "harness.generator",
    "load_history": "harness.history.journal",
    "Operation": "harness.history.operation",
    "Nemesis": "harness.runner.client",
    "Workload": "harness.runner.test",
    "Package": "nemesis.package",
    "load_nights": "reports.results.nights",
    "Answer": "child_process",
    "Promise": "workloads.promise.base",
    "Call": "workloads.promise.calls",
    "Action": "workloads.promise.parts",
    "always": "workloads.promise.parts",
    "argument_of": "workloads.promise.parts",
    "eventually": "workloads.promise.parts",
    "operation": "workloads.promise.parts",
    "read": "workloads.promise.parts",
    "result_of": "workloads.promise.parts",
    "unique": "workloads.promise.parts",
    "__version__": "harness.version:VERSION",
}
"""Name -> its module below `reprise`, with the name that it has there if that is another."""

if TYPE_CHECKING:
    from reprise.commands.public_api import *  # noqa: F403 - its `__all__` says what
else:
    __all__ = sorted(_PLACES)  # noqa: PLE0605 - type checkers read the branch above

    def __getattr__(name: str) -> object:
        if name not in _PLACES:
            raise AttributeError(f"module 'reprise' has no attribute {name!r}")
        module, _, own_name = _PLACES[name].partition(":")
        value = globals()[name] = getattr(import_module(f"reprise.{module}"), own_name or name)
        return value

    def __dir__() -> list[str]:
        return sorted({*globals(), *_PLACES})
