"""The protocols that a system in TOML or a compose file can name; see docs/shipped-systems.md."""

from collections.abc import Mapping
from typing import Final

from reprise.cluster.systems.protocols.brokers import Nats, RabbitMQ
from reprise.cluster.systems.protocols.coordination import Etcd, ZooKeeper
from reprise.cluster.systems.protocols.mongodb import MongoDB
from reprise.cluster.systems.protocols.protocol import Maelstrom, Protocol
from reprise.cluster.systems.protocols.redis import Redis
from reprise.cluster.systems.protocols.sql import MariaDB, MySQL, PostgreSQL

PROTOCOLS: Final[Mapping[str, type[Protocol]]] = {
    "maelstrom": Maelstrom,
    "redis": Redis,
    "postgresql": PostgreSQL,
    "etcd": Etcd,
    "mariadb": MariaDB,
    "mongodb": MongoDB,
    "mysql": MySQL,
    "nats": Nats,
    "rabbitmq": RabbitMQ,
    "zookeeper": ZooKeeper,
}
