"""All names of ``import reprise``, loaded at once.

Type checkers read this module. Processes that fork runs import it first, so that no run pays for an
import, and no simulation depends on one. A new name also needs a row in `reprise`.
"""

from reprise.child_process import Answer
from reprise.cluster.systems.etcd import Etcd, EtcdClient
from reprise.cluster.systems.http_client import HttpClient
from reprise.cluster.systems.kvrocks import Kvrocks
from reprise.cluster.systems.maelstrom import Maelstrom, MaelstromClient
from reprise.cluster.systems.mariadb import MariaDB, MySQLClient
from reprise.cluster.systems.mariadb_galera import MariaDBGalera
from reprise.cluster.systems.mongodb import MongoDB, MongoDBClient
from reprise.cluster.systems.mysql import MySQL
from reprise.cluster.systems.mysql_group_replication import MySQLGroupReplication
from reprise.cluster.systems.nats import Nats, NatsClient
from reprise.cluster.systems.postgresql import PostgreSQL, PostgreSQLClient
from reprise.cluster.systems.postgresql_replica import PostgreSQLReplica
from reprise.cluster.systems.pysyncobj import PySyncObj, PySyncObjClient
from reprise.cluster.systems.rabbitmq import RabbitMQ, RabbitMQClient
from reprise.cluster.systems.redis import Redis, RedisClient
from reprise.cluster.systems.redis_commands import redis_client_with
from reprise.cluster.systems.redis_sentinel import RedisSentinel
from reprise.cluster.systems.replies import BadReply, decoding
from reprise.cluster.systems.system import Fail, Missing, Node, Service, System
from reprise.cluster.systems.tarantool import Tarantool, TarantoolClient
from reprise.cluster.systems.valkey import Valkey
from reprise.cluster.systems.zookeeper import ZooKeeper, ZooKeeperClient
from reprise.cluster.worlds.world import LinkFault, World
from reprise.commands.campaign.project.lookup import find_project
from reprise.commands.cli.programs import Result, check, explore, load, replay, run, search, shrink
from reprise.harness.check.durable_registers import DurableRegisters
from reprise.harness.check.run_checker import Linearizability
from reprise.harness.checkers.checker import Checker, Run, Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.objects.bank import Bank
from reprise.harness.checkers.objects.counter_sums import CounterSums
from reprise.harness.checkers.objects.fenced_lock import FencedLock
from reprise.harness.checkers.objects.set_full import SetFull
from reprise.harness.checkers.objects.watch import Watch
from reprise.harness.checkers.traits import Traits
from reprise.harness.errors import HarnessError
from reprise.harness.generator import (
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
from reprise.harness.history.journal import load_history
from reprise.harness.history.operation import Operation
from reprise.harness.runner.client import Nemesis
from reprise.harness.runner.test import Workload
from reprise.harness.version import VERSION
from reprise.nemesis.package import Package
from reprise.reports.results.nights import load_nights
from reprise.workloads.promise.base import Promise
from reprise.workloads.promise.calls import Call
from reprise.workloads.promise.parts import (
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
