"""A store with watches, a lock, accounts, and reads that are up to 0.2 s old: ADDRESS FOLDER BUG.

It speaks the lines of client programs. Each planted bug shows only after a crash:

* ``deletes-not-replayed``: a restart leaves deletes out of the history of watches;
* ``tokens-not-replayed``: it counts tokens from the beginning;
* ``credit-not-synced``: a transfer syncs only its first half;
* ``writes-not-synced``: a write is acknowledged without an fsync.
"""

import json
import os
import socketserver
import sys
import time
from pathlib import Path
from threading import Lock

LEASE_S, CACHE_S = 0.3, 0.2
address, folder, bug = sys.argv[1:]


class Store:
    """Its methods are the operations; LookupError refuses one."""

    def __init__(self):
        self.values, self.accounts, self.events, self.cache = {}, {}, [], {}
        self.revision = self.token = self.compacted = self.held_until = self.cached_until = 0
        self.log = Path(folder, "log").open("a+")  # noqa: SIM115
        os.fsync(os.open(folder, os.O_RDONLY))
        self.log.seek(0)
        lines = self.log.read().partition("\0")[0].split("\n")[:-1]
        self.log.truncate(sum(len(line) + 1 for line in lines))
        os.fsync(self.log.fileno())
        for line in lines:
            self.apply(*json.loads(line))
        if bug == "deletes-not-replayed":
            self.events = [event for event in self.events if event[2] is not None]
        if bug == "tokens-not-replayed":
            self.token = 0

    def apply(self, kind, key, value):
        if kind == "put":
            self.revision += 1
            self.values[key] = value
            self.events.append([self.revision, key, value])
        elif kind == "add":
            for account in key:
                self.accounts[account] = self.accounts.get(account, 0) + key[account]
        else:
            setattr(self, key, value)

    def commit(self, *record, sync=True):
        print(json.dumps(record), file=self.log, flush=True)
        if sync:
            os.fsync(self.log.fileno())
        self.apply(*record)
        return self.revision

    def read(self, key):
        if time.monotonic() > self.cached_until:
            self.cache, self.cached_until = dict(self.values), time.monotonic() + CACHE_S
        return self.cache.get(key)

    def write(self, key, value):
        return self.commit("put", key, value, sync=bug != "writes-not-synced")

    def cas(self, key, old, new):
        return self.values.get(key) == old and self.write(key, new)

    def delete(self, key):
        return None if self.values.get(key) is None else self.write(key, None)

    def compact(self):
        self.commit("set", "compacted", max(0, self.revision - 20))

    def watch(self, prefix, after):
        if after < self.compacted:
            return {"compacted": self.compacted}
        return [event for event in self.events if event[0] > after and event[1].startswith(prefix)]

    def acquire(self):
        if time.monotonic() < self.held_until:
            raise LookupError("the lock is held")
        self.commit("set", "token", self.token + 1)
        self.held_until = time.monotonic() + LEASE_S
        return self.token

    def release(self, token):
        self.fenced_write(token, None)
        self.held_until = 0

    def fenced_write(self, token, _value):
        if token != self.token:
            raise LookupError("an old token")

    def transfer(self, source, target, amount):
        if bug == "credit-not-synced":
            self.commit("add", {source: -amount}, None)
            self.commit("add", {target: amount}, None, sync=False)
        else:
            self.commit("add", {source: -amount, target: amount}, None)

    def balances(self):
        return self.accounts


class Connection(socketserver.StreamRequestHandler):
    """One client."""

    def handle(self):
        for request in map(json.loads, self.rfile):
            with turn:
                try:
                    answer = {"ok": getattr(store, request["method"])(*request["arguments"])}
                except LookupError as error:
                    answer = {"fail": str(error)}
                line = json.dumps(answer)
            self.wfile.write(f"{line}\n".encode())


class Server(socketserver.ThreadingTCPServer):
    """One thread for each client."""

    allow_reuse_address = True
    request_queue_size = 100


store, turn = Store(), Lock()
Server((address, 7000), Connection).serve_forever()
