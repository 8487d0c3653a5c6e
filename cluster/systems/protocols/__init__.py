"""The protocols that a system in TOML or a compose file can name; see docs/shipped-systems.md."""

from collections.abc import Mapping
from typing import Final

from reprise.cluster.systems.protocols.brokers import NatsProtocol, RabbitMQProtocol
from reprise.cluster.systems.protocols.coordination import EtcdProtocol, ZooKeeperProtocol
from reprise.cluster.systems.protocols.mongodb import MongoDBProtocol
from reprise.cluster.systems.protocols.protocol import MaelstromProtocol, Protocol
from reprise.cluster.systems.protocols.redis import RedisProtocol
from reprise.cluster.systems.protocols.sql import MariaDBProtocol, MySQLProtocol, PostgreSQLProtocol

PROTOCOLS: Final[Mapping[str, type[Protocol]]] = {
    "maelstrom": MaelstromProtocol,
    "redis": RedisProtocol,
    "postgresql": PostgreSQLProtocol,
    "etcd": EtcdProtocol,
    "mariadb": MariaDBProtocol,
    "mongodb": MongoDBProtocol,
    "mysql": MySQLProtocol,
    "nats": NatsProtocol,
    "rabbitmq": RabbitMQProtocol,
    "zookeeper": ZooKeeperProtocol,
}
