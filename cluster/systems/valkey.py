"""The built-in description of one server of Valkey 7.2 and later as a system under test. The
options and the client are those of Redis.
"""

from __future__ import annotations

from collections.abc import Sequence

from reprise.cluster.systems.redis import Redis
from reprise.cluster.systems.system import Node


class Valkey(Redis):
    """A server with an append-only file."""

    faults_in_searches = ("disk",)  # `source` says of a full disk what the page of Redis says
    source = "https://valkey.io/topics/persistence/"
    install = "apt-get install valkey-server"
    version = ("valkey-server", "--version")
    log_errors = (r"VALKEY BUG REPORT START", r"Bad file format reading the append only file")
    _check_aof = "valkey-check-aof"

    def command(self, node: Node) -> Sequence[str]:
        return ["valkey-server", *super().command(node)[1:]]
