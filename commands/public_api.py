"""All names of ``import reprise``, loaded at once.

Type checkers read this module. Processes that fork runs import it first, so that no run pays for an
import, and no simulation depends on one. A new name also needs a row in ``reprise.py``.
"""

from cluster.systems.etcd import Client as EtcdClient
from cluster.systems.etcd import Etcd
from cluster.systems.http_client import HttpClient
from cluster.systems.kvrocks import Kvrocks
from cluster.systems.maelstrom import Client as MaelstromClient
from cluster.systems.maelstrom import Maelstrom
from cluster.systems.mariadb import Client as MySQLClient
from cluster.systems.mariadb import MariaDB
from cluster.systems.mariadb_galera import MariaDBGalera
from cluster.systems.mongodb import Client as MongoDBClient
from cluster.systems.mongodb import MongoDB
from cluster.systems.mysql import MySQL
from cluster.systems.mysql_group_replication import MySQLGroupReplication
from cluster.systems.nats import Client as NatsClient
from cluster.systems.nats import Nats
from cluster.systems.postgresql import Client as PostgreSQLClient
from cluster.systems.postgresql import PostgreSQL
from cluster.systems.postgresql_replica import PostgreSQLReplica
from cluster.systems.pysyncobj import Client as PySyncObjClient
from cluster.systems.pysyncobj import PySyncObj
from cluster.systems.rabbitmq import Client as RabbitMQClient
from cluster.systems.rabbitmq import RabbitMQ
from cluster.systems.redis import Client as RedisClient
from cluster.systems.redis import Redis
from cluster.systems.redis_commands import redis_client_with
from cluster.systems.redis_sentinel import RedisSentinel
from cluster.systems.replies import BadReply, decoding
from cluster.systems.system import Fail, Missing, Node, Service, System
from cluster.systems.tarantool import Client as TarantoolClient
from cluster.systems.tarantool import Tarantool
from cluster.systems.valkey import Valkey
from cluster.systems.zookeeper import Client as ZooKeeperClient
from cluster.systems.zookeeper import ZooKeeper
from cluster.worlds.world import LinkFault, World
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
from workloads.promise.base import Promise
from workloads.promise.calls import Call
from workloads.promise.parts import (
    Action,
    always,
    argument_of,
    eventually,
    operation,
    read,
    result_of,
    unique,
)

__version__ = VERSION

__all__ = [
    "Action",
    "Answer",
    "BadReply",
    "Bank",
    "Call",
    "Checker",
    "CounterSums",
    "DurableRegisters",
    "Etcd",
    "EtcdClient",
    "Fail",
    "FencedLock",
    "HarnessError",
    "HttpClient",
    "Kvrocks",
    "Linearizability",
    "LinkFault",
    "Maelstrom",
    "MaelstromClient",
    "MariaDB",
    "MariaDBGalera",
    "Missing",
    "MongoDB",
    "MongoDBClient",
    "MySQL",
    "MySQLClient",
    "MySQLGroupReplication",
    "Nats",
    "NatsClient",
    "Nemesis",
    "Node",
    "Operation",
    "Package",
    "PostgreSQL",
    "PostgreSQLClient",
    "PostgreSQLReplica",
    "Promise",
    "PySyncObj",
    "PySyncObjClient",
    "RabbitMQ",
    "RabbitMQClient",
    "Redis",
    "RedisClient",
    "RedisSentinel",
    "Result",
    "Run",
    "Service",
    "SetFull",
    "System",
    "Tarantool",
    "TarantoolClient",
    "Traits",
    "Valkey",
    "Verdict",
    "Watch",
    "Workload",
    "World",
    "ZooKeeper",
    "ZooKeeperClient",
    "__version__",
    "always",
    "any_of",
    "argument_of",
    "check",
    "cycle",
    "decoding",
    "delay",
    "each_thread",
    "eventually",
    "explore",
    "find_project",
    "finding",
    "limit",
    "load",
    "load_history",
    "load_nights",
    "mix",
    "operation",
    "phases",
    "read",
    "redis_client_with",
    "repeat",
    "replay",
    "result_of",
    "run",
    "search",
    "shrink",
    "stagger",
    "time_limit",
    "unique",
    "until_ok",
]
