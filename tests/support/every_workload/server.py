"""A store for every built-in workload: server.py ADDRESS PRIMARY FOLDER OUTSIDE METHODS HABIT.

The primary logs each request that changes something, and replays its logs at a start. Any other
node passes its requests on. The `METHODS` that are named have their log in `OUTSIDE`. With the
habit ``index``, a start takes only as many of its records as the log in `FOLDER` has counted. With
``requests``, a file in `OUTSIDE` lists all requests. With ``moves-at-start`` and ``moves-later``,
the records go from `FOLDER` to `OUTSIDE` at a start, or when the process has run for a second.
With ``ids``, a start knows only the ids of requests that a file in `OUTSIDE` lists.
"""

import json
import os
import socket
import socketserver
import sys
import time
from collections import Counter, defaultdict, deque
from pathlib import Path
from threading import Lock

PORT, LEASE_S = 7000, 0.3
READS = ("read", "elements", "added_once", "effects", "count", "balances", "watch")


class Data:
    """Its methods are those of a client."""

    def __init__(self):
        self.values, self.lists, self.accounts = {}, defaultdict(list), Counter()
        self.queue, self.events, self.answers = deque(), [], {}
        self.now_s = self.sum = self.token = self.held_until_s = 0

    def read(self, key):
        return self.values.get(key)

    def write(self, key, value):
        self.values[key] = value
        self.events.append([len(self.events) + 1, key, value])
        return len(self.events)

    def watch(self, prefix, after):
        return [event for event in self.events[after:] if event[1].startswith(prefix)]

    def add(self, element):
        self.lists["set"].append(element)

    def elements(self):
        return self.lists["set"]

    def add_once(self, session, number, element):
        if (session, number) not in self.answers:
            self.answers[session, number] = len(self.lists["once"])
            self.lists["once"].append(element)
        return self.answers[session, number]

    def added_once(self):
        return self.lists["once"]

    def submit(self, job):
        self.lists["jobs"].append(job)

    def effects(self):
        return self.lists["jobs"]

    def txn(self, steps):
        done = []
        for f, key, value in steps:
            if f == "append":
                self.lists[key].append(value)
            done.append([f, key, value if f == "append" else [*self.lists[key]]])
        return done

    def increment(self, amount):
        self.sum += amount

    def count(self):
        return self.sum

    def enqueue(self, element):
        self.queue.append(element)

    def dequeue(self):
        return self.queue.popleft() if self.queue else None

    def transfer(self, source, target, amount):
        self.accounts.update({source: -amount, target: amount})

    def balances(self):
        return self.accounts

    def acquire(self):
        if self.now_s < self.held_until_s:
            return None
        self.token, self.held_until_s = self.token + 1, self.now_s + LEASE_S
        return self.token

    def release(self, token):
        if token == self.token:
            self.held_until_s = 0


def apply(now_s, method, *arguments):
    data.now_s = now_s
    return getattr(data, method)(*arguments)


def replayed(folder, most=None):
    """Apply the whole records of the log in `folder`, and return that log without its torn end."""
    log, size = Path(folder, "log").open("a+b", buffering=0), 0  # noqa: SIM115 - it stays open
    for line in Path(folder, "log").read_bytes().splitlines(keepends=True)[:most]:
        if not line.endswith(b"\n") or b"\0" in line:
            break
        apply(*json.loads(line))
        size += len(line)
    log.truncate(size)
    os.fsync(log.fileno())
    return log


def move_records():
    outside_log.write(Path(folder, "log").read_bytes())
    own_log.truncate(0)
    own_log.write(b'[0, "count"]\n')
    os.fsync(own_log.fileno())


def answer(line):
    record = [time.time(), *json.loads(line)]
    with turn:
        if habit == "moves-later" and time.monotonic() > started_s + 1:
            move_records()
        if habit == "requests":
            with Path(outside, "requests").open("ab") as requests:
                requests.write(line)
        if habit == "ids" and record[1] == "add_once":
            with Path(outside, "ids").open("a") as ids:
                print(*record[2:4], file=ids)
        if record[1] not in READS:
            log = outside_log if record[1] in methods.split(",") else own_log
            log.write(json.dumps(record).encode() + b"\n")
            os.fsync(log.fileno())  # before the reply
            if log is outside_log:  # the disk is in use wherever the records are
                own_log.write(b'[0, "count"]\n')
                os.fsync(own_log.fileno())
        return json.dumps(apply(*record)).encode() + b"\n"


def pass_on(line):
    try:
        with socket.create_connection((primary, PORT), timeout=1) as connection:
            connection.sendall(line)
            return connection.makefile("rb").readline()
    except OSError:
        return b""


class Connection(socketserver.StreamRequestHandler):
    """One request is one line."""

    def handle(self):
        for line in self.rfile:
            reply = answer(line) if address == primary else pass_on(line)
            if not reply.endswith(b"\n"):
                return
            self.wfile.write(reply)


class Server(socketserver.ThreadingTCPServer):
    """A thread for each connection."""

    allow_reuse_address, request_queue_size = True, 100

    def handle_error(self, request, client_address):
        """A client may go away at any time."""


address, primary, folder, outside, methods, habit = sys.argv[1:]
data, turn = Data(), Lock()
started_s = time.monotonic()
own_log = replayed(folder)
counted = Path(folder, "log").read_bytes().count(b"count") if habit == "index" else None
outside_log = (methods or habit.startswith("moves")) and replayed(outside, counted)
if habit == "ids":
    Path(outside, "ids").touch()
    listed = Path(outside, "ids").read_text().splitlines()
    data.answers = {key: at for key, at in data.answers.items() if f"{key[0]} {key[1]}" in listed}
if habit == "moves-at-start":
    move_records()
Server((address, PORT), Connection).serve_forever()
