"""The built-in description of MariaDB with Galera as a system under test: three nodes that all
accept writes. ``-o wsrep_sync_wait=0`` gives stale reads.

Needs PyMySQL: ``pip install 'reprise-harness[systems]'``.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing

from reprise.cluster.systems.mariadb import MariaDB, MySQLClient, arguments
from reprise.cluster.systems.system import Node

_ID = "{number:08x}-0000-11ef-8000-000000000000"

_STATE = f"""
cat > "$1/db/grastate.dat" <<END
version: 2.1
uuid: {_ID.format(number=255)}
seqno: 0
safe_to_bootstrap: 0
END
cat > "$1/db/gvwstate.dat" <<END
my_uuid: $2
#vwbeg
view_id: 3 {_ID.format(number=1)} 1
bootstrap: 0
$3
#vwend
END
"""
"""Lets the cluster begin as after a power loss of all nodes: with equal databases, in a known view.

Otherwise the first node would begin alone, and the others would copy its database one by one.
"""

_START = """
if [ -e "$0/galera.cache" ]; then
    position=$("$@" --wsrep-recover 2>&1 | sed -n 's/.*WSREP: Recovered position: *//p')
fi
exec "$@" ${position:+"--wsrep-start-position=$position"}
"""
"""Asks the database for its last transaction, as MariaDB's own service does before each restart."""


class MariaDBGalera(MariaDB):
    """A cluster of three nodes."""

    name = "mariadb-galera"
    nodes = 3
    options = {
        "wsrep_sync_wait": (7, 0),
        **MariaDB.options,
        "isolation": ("repeatable read", "read committed"),
    }
    unsafe = {**MariaDB.unsafe, "wsrep_sync_wait": (0,)}
    source = (
        "https://mariadb.com/docs/galera-cluster/reference/mariadb-galera-cluster-known-limitations"
    )

    def prepare(self, node: Node) -> None:
        super().prepare(node)
        members = "\n".join(f"member: {_ID.format(number=peer.number)} 0" for peer in node.nodes)
        own = _ID.format(number=node.number)
        node.run(["sh", "-c", _STATE, "sh", str(node.data), own, members])

    def command(self, node: Node) -> Sequence[str]:
        addresses = ",".join(peer.address for peer in node.nodes)
        options = {
            "wsrep-on": "ON",
            "wsrep-provider": "/usr/lib/galera/libgalera_smm.so",
            "wsrep-provider-options": "gcache.size=8M;evs.keepalive_period=PT0.5S;"
            "evs.suspect_timeout=PT2S;evs.inactive_timeout=PT5S;"
            f"gmcast.listen_addr=tcp://{node.address}:4567",
            "wsrep-cluster-address": f"gcomm://{addresses}",
            "wsrep-node-address": node.address,
            "wsrep-node-name": node.name,
            "wsrep-sync-wait": self.options["wsrep_sync_wait"],
            "wsrep-sst-method": "rsync",
            "binlog-format": "ROW",
            "innodb-autoinc-lock-mode": 2,
        }
        return ["sh", "-c", _START, f"{node.data}/db", *super().command(node), *arguments(options)]

    def ready(self, node: Node) -> None:  # type: ignore[override]  # plain methods are allowed
        with closing(MySQLClient(node, database=None)) as client:
            _, found = client.ask("show status like 'wsrep_local_state_comment'")
        if found[0][1] != "Synced":
            raise ConnectionError(f"its state is {found[0][1]}")
