"""A durable store behind the protocol of Redis, with bugs whose evidence a search could lose.

server.py ADDRESS BUG
"""

import json
import os
import socketserver
import sys
import threading
from pathlib import Path


class Store:
    """Keys and a set, in the file ``log`` of the current folder."""

    def __init__(self, bug):
        self.bug, self.values, self.members = bug, {}, []
        self.is_restarted = Path("log").exists()
        self.log = os.open("log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
        os.fsync(os.open(".", os.O_RDONLY))
        content = Path("log").read_bytes().partition(b"\0")[0]
        whole = content[: content.rfind(b"\n") + 1]
        os.ftruncate(self.log, len(whole))
        os.fsync(self.log)
        for line in whole.splitlines():
            self.apply(*json.loads(line))
        self.locked = [*self.values][-1:] if bug == "key-stays-locked" else []

    def apply(self, command, *arguments):
        if command == "SET":
            self.values[arguments[0]] = arguments[1]
        else:
            self.members.append(int(arguments[0]))

    def answer(self, command, *arguments):
        is_mixed = self.values and self.members
        if is_mixed and self.bug == "panics-on-mix":
            os.write(2, b"panic: keys and a set in one process\n")
            os._exit(2)
        if command == "SET" and arguments[0] in self.locked:
            return "-ERR locked"
        if command in ("SET", "ADD"):
            os.write(self.log, json.dumps([command, *arguments]).encode() + b"\n")
            os.fsync(self.log)
            self.apply(command, *arguments)
        if command == "GET":
            return text(None if self.bug == "reads-nothing" else self.values.get(arguments[0]))
        if command == "MEMBERS":
            loses = is_mixed and self.bug == "loses-on-mix"
            return text(json.dumps(self.members[1:] if loses else self.members))
        return text("true")


def text(value):
    return "$-1" if value is None else f"${len(value)}\r\n{value}"


class Connection(socketserver.StreamRequestHandler):
    """Answers the commands of one client; all clients take turns."""

    turn = threading.Lock()

    def handle(self):
        while header := self.rfile.readline():
            lines = [self.rfile.readline().decode() for _ in range(2 * int(header[1:]))]
            if not lines[-1].endswith("\n"):
                return
            with self.turn:
                reply = self.server.store.answer(*map(str.strip, lines[1::2]))
            self.wfile.write(f"{reply}\r\n".encode())


class Server(socketserver.ThreadingTCPServer):
    """Has the `Store` as its attribute ``store``."""

    allow_reuse_address, request_queue_size = True, 100

    def handle_error(self, *_):
        """Keep the log free of the clients that went away."""


def main(address, bug):
    if bug == "panics-at-start":
        sys.exit("panic: index out of range with this setting")
    store = Store(bug)
    if store.is_restarted and bug == "hangs-at-restart":
        threading.Event().wait()
    while store.is_restarted and bug == "spins-at-restart":
        pass
    server = Server((address, 6379), Connection)
    server.store = store
    server.serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
