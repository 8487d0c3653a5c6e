"""A store with assertions that speaks a little of the Redis protocol.

Its planted bug: a file counts the writes, and is synced although the log is not.
"""

import os
import socketserver
import sys
from pathlib import Path
from threading import Lock

from antithesis.assertions import always, reachable, sometimes, unreachable

address, folder, bug = sys.argv[1:]
log, count = Path(folder, "log").open("a+"), Path(folder, "count").open("a")  # noqa: SIM115
os.fsync(os.open(folder, os.O_RDONLY))
log.seek(0)
lines = [line for line in log if line.endswith("\n")]
log.truncate(sum(map(len, lines)))
values, turn = dict(line.split() for line in lines), Lock()
always(len(lines) >= count.tell(), "the log has all writes", {"lines": len(lines)})
sometimes(bool(lines), "a log is replayed")
sometimes(len(lines) > 10**9, "the log is huge")


def answer(command, key="", value=""):
    if command == "SET":
        print(key, value, file=log, flush=True)
        if bug == "none":
            os.fsync(log.fileno())
        print(end="x", file=count, flush=True)
        os.fsync(count.fileno())
        values[key] = value
    elif command == "GET":
        return f"${len(values[key])}\r\n{values[key]}" if key in values else "$-1"
    elif command == "DEL":
        reachable("a key is deleted")
    elif command != "PING":
        unreachable("an unknown command")
    return "+OK"


class Connection(socketserver.StreamRequestHandler):
    """One client."""

    def handle(self):
        while header := self.rfile.readline():
            words = [self.rfile.readline().decode().strip() for _ in range(2 * int(header[1:]))]
            with turn:
                reply = answer(*words[1::2])
            self.wfile.write(f"{reply}\r\n".encode())


class Server(socketserver.ThreadingTCPServer):
    """One thread for each client."""

    allow_reuse_address = True
    request_queue_size = 100


Server((address, 6379), Connection).serve_forever()
