"""The HTTP connection that the example systems share."""

import runpy
import socket
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from reprise.cluster.python_path import ROOT


@pytest.mark.slow
def test_the_server_sees_that_a_request_was_given_up():
    """A close ends the connection, and frees the thread that waits for the answer."""
    connection_to = runpy.run_path(str(ROOT / "examples/systems/web.py"))["Connection"]
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(2) as threads:
        client = connection_to(SimpleNamespace(address="127.0.0.1", port=listener.getsockname()[1]))
        accepted, _ = listener.accept()
        with accepted:
            accepted.settimeout(10)
            asking = threads.submit(client.request, "GET", "/")
            accepted.recv(4096)
            accepted.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n1")

            threads.submit(client.close)

            assert accepted.recv(1) == b""
            assert asking.exception(10)
