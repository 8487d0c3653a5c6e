"""The registry of systems that can be tested by name: those that ship with Reprise, and those that
installed packages register by entry points.
"""

from importlib.metadata import EntryPoint, entry_points

GROUP = "reprise.systems"

SHIPPED = (
    EntryPoint("etcd", "reprise.cluster.systems.etcd:Etcd", GROUP),
    EntryPoint("kvrocks", "reprise.cluster.systems.kvrocks:Kvrocks", GROUP),
    EntryPoint("maelstrom", "reprise.cluster.systems.maelstrom:Maelstrom", GROUP),
    EntryPoint("mariadb", "reprise.cluster.systems.mariadb:MariaDB", GROUP),
    EntryPoint("mariadb-galera", "reprise.cluster.systems.mariadb_galera:MariaDBGalera", GROUP),
    EntryPoint("mongodb", "reprise.cluster.systems.mongodb:MongoDB", GROUP),
    EntryPoint("mysql", "reprise.cluster.systems.mysql:MySQL", GROUP),
    EntryPoint(
        "mysql-group-replication",
        "reprise.cluster.systems.mysql_group_replication:MySQLGroupReplication",
        GROUP,
    ),
    EntryPoint("nats", "reprise.cluster.systems.nats:Nats", GROUP),
    EntryPoint("postgresql", "reprise.cluster.systems.postgresql:PostgreSQL", GROUP),
    EntryPoint(
        "postgresql-replica", "reprise.cluster.systems.postgresql_replica:PostgreSQLReplica", GROUP
    ),
    EntryPoint("rabbitmq", "reprise.cluster.systems.rabbitmq:RabbitMQ", GROUP),
    EntryPoint("pysyncobj", "reprise.cluster.systems.pysyncobj:PySyncObj", GROUP),
    EntryPoint("redis", "reprise.cluster.systems.redis:Redis", GROUP),
    EntryPoint("redis-sentinel", "reprise.cluster.systems.redis_sentinel:RedisSentinel", GROUP),
    EntryPoint("tarantool", "reprise.cluster.systems.tarantool:Tarantool", GROUP),
    EntryPoint("valkey", "reprise.cluster.systems.valkey:Valkey", GROUP),
    EntryPoint("zookeeper", "reprise.cluster.systems.zookeeper:ZooKeeper", GROUP),
)
"""The systems that ship with Reprise."""
_OF_ANY_PROGRAM = ("maelstrom",)


def is_known_program(system: str) -> bool:
    """Return whether Reprise has written both the command and the client of the system with this
    name, and knows its program. Its own tests then show what others must show in each search.
    """
    return system not in _OF_ANY_PROGRAM and any(system == row.name for row in SHIPPED)


def registered_systems() -> dict[str, EntryPoint]:
    """Return all entry points by name; ours come first, so that no package can replace them."""
    return {entry_point.name: entry_point for entry_point in (*entry_points(group=GROUP), *SHIPPED)}
