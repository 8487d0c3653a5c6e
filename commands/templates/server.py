"""A key-value store that speaks JSON lines, to try a system file with. Replace it by
your database.
"""

import json
import os
import socketserver
import sys
from pathlib import Path
from threading import Lock

address, port, folder = sys.argv[1:]
path = Path(folder, "log")
values = {}
turn = Lock()

path.touch()
whole_bytes = 0
for line in path.read_bytes().splitlines(keepends=True):
    if not line.endswith(b"\n") or b"\0" in line:
        break  # a crash has torn the last write, which was never acknowledged
    key, value = json.loads(line)
    values[key] = value
    whole_bytes += len(line)
log = path.open("a")
log.truncate(whole_bytes)
os.fsync(log.fileno())  # after a kill the last record may be only in the cache


def store(record: list[object]) -> None:
    """Append a record to the log. Exit if the disk fails, because its content is unknown."""
    try:
        log.write(json.dumps(record) + "\n")
        log.flush()
        os.fsync(log.fileno())
    except OSError:
        os._exit(1)


class Connection(socketserver.StreamRequestHandler):
    """Answers ``["read", key]``, ``["write", key, value]`` and ``["state", null]``."""

    def handle(self) -> None:
        """Answer until the client goes away."""
        for line in self.rfile:
            kind, key, *value = json.loads(line)
            with turn:
                if kind == "write":
                    store([key, *value])
                    values[key] = value[0]
                answer = {**values} if kind == "state" else values.get(key)
            self.wfile.write(json.dumps(answer).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    """One thread for each connection."""

    allow_reuse_address = True
    request_queue_size = 100


Server((address, int(port)), Connection).serve_forever()
