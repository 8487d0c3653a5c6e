"""The list of systems: those that ship, registered like those of installed packages by entry
points.
"""

from importlib.metadata import EntryPoint, entry_points

GROUP = "reprise.systems"

SHIPPED = (
    EntryPoint("etcd", "cluster.systems.etcd:Etcd", GROUP),
    EntryPoint("kvrocks", "cluster.systems.kvrocks:Kvrocks", GROUP),
    EntryPoint("maelstrom", "cluster.systems.maelstrom:Maelstrom", GROUP),
    EntryPoint("mariadb", "cluster.systems.mariadb:MariaDB", GROUP),
    EntryPoint("mariadb-galera", "cluster.systems.mariadb_galera:MariaDBGalera", GROUP),
    EntryPoint("mongodb", "cluster.systems.mongodb:MongoDB", GROUP),
    EntryPoint("mysql", "cluster.systems.mysql:MySQL", GROUP),
    EntryPoint(
        "mysql-group-replication",
        "cluster.systems.mysql_group_replication:MySQLGroupReplication",
        GROUP,
    ),
    EntryPoint("nats", "cluster.systems.nats:Nats", GROUP),
    EntryPoint("postgresql", "cluster.systems.postgresql:PostgreSQL", GROUP),
    EntryPoint("postgresql-replica", "cluster.systems.postgresql_replica:PostgreSQLReplica", GROUP),
    EntryPoint("rabbitmq", "cluster.systems.rabbitmq:RabbitMQ", GROUP),
    EntryPoint("pysyncobj", "cluster.systems.pysyncobj:PySyncObj", GROUP),
    EntryPoint("redis", "cluster.systems.redis:Redis", GROUP),
    EntryPoint("redis-sentinel", "cluster.systems.redis_sentinel:RedisSentinel", GROUP),
    EntryPoint("tarantool", "cluster.systems.tarantool:Tarantool", GROUP),
    EntryPoint("valkey", "cluster.systems.valkey:Valkey", GROUP),
    EntryPoint("zookeeper", "cluster.systems.zookeeper:ZooKeeper", GROUP),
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
    return {one.name: one for one in (*entry_points(group=GROUP), *SHIPPED)}
