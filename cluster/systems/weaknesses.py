"""The documented weaknesses of the built-in databases: known ways in which they fail, each with the
explanation that a matching finding gets. See examples/systems/README.md.

Only a line in the program's own log identifies a weakness. Wrong data may always have another
reason, and the explanations say so.
"""

from typing import Final

from reprise.cluster.weakness import Weakness

REDIS_LOG: Final = Weakness(
    r"(Bad file format|Unexpected end of file) reading the append only file \S+\.incr\.aof",
    "Redis and Valkey do not start if a power loss has left zeros at the end of their log, or "
    "with aof-load-truncated=no a part of a command; redis-check-aof --fix cuts that off",
)
REDIS_TORN_TRANSACTION: Final = Weakness(
    r"the truncated file is not the last file",
    "Redis and Valkey keep the beginning of a torn transaction in their log, and can then lose "
    "later writes (Valkey #4342); aof-load-truncated=no avoids that",
)
REDIS_UNSYNCED_READ: Final = Weakness(
    r"(^|/)linearizable: .*; after: .*a power loss",
    "even with appendfsync=always, a value that was read after a kill can be lost with the power; "
    "the loss of an acknowledged write has the same signature",
)
_LOCK_FILE: Final = r'"(postmaster\.pid|[^"]*\.s\.PGSQL\.\w+\.lock)"'
POSTGRESQL_LOCK_FILE: Final = Weakness(
    rf"lock file {_LOCK_FILE} is empty|bogus data in lock file {_LOCK_FILE}",
    "PostgreSQL does not start if a crash has left its lock file blank; no data is lost, and the "
    "file can be removed",
)
RABBITMQ_FEATURE_FLAGS: Final = Weakness(
    r"application_start_failure,rabbit,\{\{case_clause,\{ok,\[\]\}\}",
    "RabbitMQ never syncs its file of feature flags, and does not start if a power loss soon after "
    "the first start has left that empty",
)
ZOOKEEPER_FIRST_SNAPSHOT: Final = Weakness(
    r"No snapshot found, but there are log entries",
    "ZooKeeper never syncs the snapshot of its first start, and does not start if a power loss "
    "soon afterwards has taken it; any other loss of all snapshots has the same signature",
)
NATS_UNSYNCED_LOG: Final = Weakness(
    r"; after: .*a power loss",
    "NATS before 2.10.23 does not sync its Raft log, even with sync_interval=always (nats-server "
    "#6041); any other loss after a power loss has the same signature",
)
OF_ETCD: Final = (
    Weakness(
        r"failed to find local ID",
        "a member of etcd panics if it is asked for its status while it is removed (etcd #21966)",
    ),
    Weakness(
        r"(^|/)watch: event-missing",
        "a watch of etcd 3.4 misses a delete at the revision of a compaction (etcd #18089); "
        "any other missing event has the same signature",
    ),
    Weakness(
        r"(^|/)watch: event-repeated",
        "a watch of etcd 3.4 repeats old events after its member got a snapshot (etcd #20221); "
        "any other repeated event has the same signature",
    ),
)

OF_ANY_SERVICE: Final = (REDIS_LOG, REDIS_TORN_TRANSACTION, POSTGRESQL_LOCK_FILE)
"""No other program prints these lines, so they are also known in TOML and compose files."""
