"""The built-in description of Apache Kvrocks as a system under test: one server that speaks the
protocol of Redis and keeps its data in RocksDB. ``-o sync=no`` turns fsync off, as Kvrocks itself
does by default.
"""

from __future__ import annotations

from collections.abc import Sequence

from reprise.cluster.systems.redis import Redis
from reprise.cluster.systems.system import Node, Service


class Kvrocks(Redis):
    """A server that fsyncs the log of RocksDB before it answers, unless `sync` is ``no``."""

    port = 6666
    options = {"sync": ("yes", "no")}
    maintenance = ()
    unsafe = {"sync": ("no",)}
    source = "https://github.com/apache/kvrocks/blob/unstable/kvrocks.conf"
    install = "micromamba install -c conda-forge kvrocks"
    version = ("kvrocks", "--version")
    log_errors = (r"\]\[[EF]\]\[", r"[Cc]orruption")
    known_weaknesses = ()
    repair = Service.repair  # it has no append-only file

    def command(self, node: Node) -> Sequence[str]:
        command_line = (
            f"kvrocks --bind {node.address} --port {node.port} --log-dir stdout --workers 2"
        )
        return [
            *command_line.split(),
            *("--dir", str(node.data)),
            *("--rocksdb.write_options.sync", self.options["sync"]),
        ]
