"""What the clients of these systems share: one connection that speaks HTTP."""

from __future__ import annotations

import http.client
import socket
from collections.abc import Mapping
from contextlib import suppress

from reprise import Node


class Connection:
    """A connection to the port of a node."""

    def __init__(self, node: Node, timeout_s: float = 60) -> None:
        self._http = http.client.HTTPConnection(node.address, node.port, timeout=timeout_s)
        self._http.connect()

    def request(
        self, method: str, path: str, body: str = "", headers: Mapping[str, str] | None = None
    ) -> tuple[int, str]:
        """Return the status and the text of the answer."""
        status, data = self.exchange(method, path, body.encode(), headers)
        return status, data.decode(errors="backslashreplace")

    def exchange(
        self, method: str, path: str, body: bytes = b"", headers: Mapping[str, str] | None = None
    ) -> tuple[int, bytes]:
        """Do the same with bytes."""
        self._http.request(method, path, body or None, headers or {})
        answer = self._http.getresponse()
        data = answer.read()
        if not data and answer.length is None and not answer.chunked:
            raise ConnectionError("the connection was lost before the body")
        return answer.status, data

    def close(self) -> None:
        """Close the connection, also while another thread waits for an answer. The server would
        otherwise go on with a request that was given up, and Vault does not fail over meanwhile.
        """
        if connected := self._http.sock:
            with suppress(OSError):
                connected.shutdown(socket.SHUT_RDWR)
        self._http.close()
