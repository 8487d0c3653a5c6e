"""CouchDB: each document is on all three nodes, and a write waits for two."""

from __future__ import annotations

import json
import shutil
from base64 import b64encode
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from web import Connection

from reprise import Node, System, decoding

_SETTINGS = """
[couchdb]
database_dir = {node.data}
view_index_dir = {node.data}
uuid = test
[smoosh]
state_dir = {node.data}
[chttpd]
bind_address = {node.address}
[cluster]
seedlist = {seeds}
[log]
level = warning
[admins]
test = test
[chttpd_auth]
iterations = 1
secret = test
"""
_MACHINE = """
-name couchdb@{node.address} -setcookie test -start_epmd false -erl_epmd_port 9100
-kernel inet_dist_use_interface {{{interface}}}
-kernel error_logger silent -kernel prevent_overlapping_partitions false
-mode embedded +Bd -noinput +sbwt none +sbwtdcpu none +sbwtdio none
"""
"""In another mode Erlang looks for each module in each of its folders."""
_ADMINISTRATOR = {"Authorization": f"Basic {b64encode(b'test:test').decode()}"}


class Client(Connection):
    """A set is the documents of a database."""

    def ask(self, method: str, path: str, body: str = "") -> Any:
        """Return the answer. The status 202 means stored, but without a quorum."""
        status, text = self.request(method, f"/{path}", body, _ADMINISTRATOR)
        if status not in (200, 201) or '"error":' in text:  # a listing can fail after its status
            raise OSError(f"{status} {text}")
        with decoding(text):
            return json.loads(text)

    def add(self, element: int) -> None:
        """Add an element."""
        self.ask("PUT", f"test/{element}", "{}")

    def elements(self) -> list[int]:
        """Return the set."""
        with decoding(self.ask("GET", "test/_all_docs")) as listing:
            return [int(row["id"]) for row in listing["rows"]]


class CouchDB(System):
    """Three nodes."""

    nodes, port, settle_s, ready_timeout_s = 3, 5984, 20, 60
    promises = {"set": "durable"}
    install = "micromamba install -c conda-forge couchdb"

    def prepare(self, node: Node) -> None:
        """CouchDB 3.3 ends if it opens this file while another of its processes creates it."""
        node.run(["touch", str(node.data / "_dbs.couch")])

    def environment(self, node: Node) -> dict[str, str]:
        """Name the files with the settings of CouchDB and of Erlang."""
        defaults = Path(shutil.which("couchdb") or "").resolve().parents[1] / "etc/default.ini"
        seeds = ",".join(f"couchdb@{peer.address}" for peer in node.nodes)
        settings = node.write("local.ini", _SETTINGS.format(node=node, seeds=seeds))
        machine = _MACHINE.format(node=node, interface=node.address.replace(".", ","))
        return {
            "COUCHDB_INI_FILES": f"{defaults} {settings}",
            "COUCHDB_ARGS_FILE": str(node.write("vm.args", machine)),
            "HOME": str(node.folder),
        }

    def command(self, node: Node) -> list[str]:
        """Start a node."""
        return ["couchdb"]

    def ready(self, node: Node) -> None:
        """It must know all others."""
        if len(Client(node).ask("GET", "_membership")["all_nodes"]) < len(node.nodes):
            raise ConnectionError("it has not met all nodes")
        Client(node).ask("GET", "_up")

    def setup(self, nodes: Sequence[Node]) -> None:
        """Make the database."""
        Client(nodes[0]).ask("PUT", "test")

    def client(self, node: Node) -> Client:
        """Connect."""
        return Client(node)
