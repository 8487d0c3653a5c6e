"""One node of a key-value store on top of the library PySyncObj, run as a script.

    python pysyncobj_node.py ADDRESS PORT FOLDER SNAPSHOT_ENTRIES PEER...

It imports nothing of Reprise, so that any environment with some version of the library can run it.
A request is one line of JSON, ``{"txn": [[f, key, value], ...], "local": false}``, and so is its
answer: ``{"txn": [...]}`` or ``{"error": "...", "definite": true}``. ``{}`` asks for the status,
``{"state": true}`` for all that this node holds, and ``{"snapshot": true}`` for a snapshot.
"""

from __future__ import annotations

import json
import sys
from socketserver import StreamRequestHandler, ThreadingTCPServer
from typing import Any

from pysyncobj import (
    FAIL_REASON,
    SyncObj,
    SyncObjConf,
    SyncObjConsumer,
    SyncObjException,
    replicated,
)

RAFT_PORT = 4321
TIMEOUT_S = 10
_DEFINITE = (
    FAIL_REASON.QUEUE_FULL,
    FAIL_REASON.MISSING_LEADER,
    FAIL_REASON.NOT_LEADER,
    FAIL_REASON.REQUEST_DENIED,
)
"""Errors of commands that no leader has put into its log."""


class ReplicatedStore(SyncObjConsumer):  # type: ignore[misc]  # the library has no types
    """Keys with values or lists."""

    def __init__(self) -> None:
        super().__init__()
        # Snapshots have only the attributes that are set after that call.
        self.values: dict[str, Any] = {}

    @replicated  # type: ignore[untyped-decorator]
    def through_log(self, operations: list[list[Any]], padding: str = "") -> list[list[Any]] | None:
        """Carry out a transaction on every node; `padding` only makes its entry larger."""
        return self.carry_out(operations)

    def carry_out(self, operations: list[list[Any]]) -> list[list[Any]] | None:
        """Return `operations` with what they read; None: a comparison failed, and
        nothing changed.
        """
        done = []
        for f, key, value in operations:
            found = self.values.get(key)
            if f == "r":
                done.append([f, key, found[:] if isinstance(found, list) else found])
                continue
            if f == "cas" and found != value[0]:
                return None
            if f == "append":
                self.values.setdefault(key, []).append(value)
            else:
                self.values[key] = value[1] if f == "cas" else value
            done.append([f, key, value])
        return done


class ClientHandler(StreamRequestHandler):
    """Answers the requests of one client, one after the other."""

    store: ReplicatedStore
    raft: SyncObj

    def handle(self) -> None:
        """Serve until the client is gone."""
        for line in self.rfile:
            answer = self.answer(json.loads(line))
            self.wfile.write(json.dumps(answer).encode() + b"\n")

    def answer(self, request: dict[str, Any]) -> dict[str, Any]:
        """Return the answer to a request."""
        if "state" in request:
            return {"state": self.store.values}
        if "snapshot" in request:
            self.raft.forceLogCompaction()
        if "txn" not in request:
            leader = self.raft.getStatus()["leader"]
            return {"ready": self.raft.isReady(), "leader": leader and str(leader)}
        try:
            if request["local"]:
                done = self.store.carry_out(request["txn"])
            else:
                padding = request.get("padding", "")
                done = self.store.through_log(request["txn"], padding, sync=True, timeout=TIMEOUT_S)
        except SyncObjException as error:
            return {"error": str(error.errorCode), "definite": error.errorCode in _DEFINITE}
        if done is None:
            return {"error": "another value was found", "definite": True}
        return {"txn": done}


class NodeServer(ThreadingTCPServer):
    """One thread for each client."""

    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 100


def main() -> None:
    """Serve until killed."""
    address, port, folder, snapshot_entries, *peers = sys.argv[1:]
    others = [f"{peer}:{RAFT_PORT}" for peer in peers]
    settings = SyncObjConf(
        journalFile=f"{folder}/journal",
        fullDumpFile=f"{folder}/dump",
        logCompactionMinEntries=int(snapshot_entries),
        appendEntriesUseBatch=False,
        commandsWaitLeader=False,
        connectionRetryTime=0.5,
        dynamicMembershipChange=False,
    )
    ClientHandler.store = ReplicatedStore()
    ClientHandler.raft = SyncObj(f"{address}:{RAFT_PORT}", others, settings, [ClientHandler.store])
    NodeServer((address, int(port)), ClientHandler).serve_forever()


if __name__ == "__main__":
    main()
