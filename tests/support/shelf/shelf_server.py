"""A set in memory. Its last argument is a file that lists its bugs."""

import json
import os
import socketserver
import sys
from pathlib import Path

address, port, folder, file = sys.argv[1:]
bugs, items = Path(file).read_text().split(), []

used = Path(folder, "used")
if used.exists() and "index" in bugs:
    raise ValueError(f"index went back in process {os.getpid()}")
if used.exists() and "torn" in bugs:
    sys.exit(f"cannot start: torn record at byte {os.getpid()}\nexiting")
used.touch()


def answer(verb, item=None):
    if verb == "list":
        return items
    if not ("lose" in bugs and len(items) >= 3):
        items.append(item)
    return "junk" if "junk" in bugs and len(items) == 1 else None


class Connection(socketserver.StreamRequestHandler):
    """Answers line by line."""

    def handle(self):
        for line in self.rfile:
            self.wfile.write(json.dumps(answer(*json.loads(line))).encode() + b"\n")


socketserver.ThreadingTCPServer((address, int(port)), Connection).serve_forever()
