"""What a node tells Reprise about itself: one line of JSON for each event of Raft."""

import json
import os
from typing import Any

_encode = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode


class Events:
    """Collects the events of one turn of the server's loop, to print them in one system call."""

    def __init__(self) -> None:
        self._lines: list[str] = []

    def add(self, kind: str, **fields: Any) -> None:
        self._lines.append(_encode({"raft": kind, **fields}))

    def flush(self) -> None:
        """Print them. This comes just before the messages of the turn leave."""
        if self._lines:
            os.write(1, "\n".join([*self._lines, ""]).encode())
            self._lines.clear()
