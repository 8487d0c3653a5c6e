"""`reprise serve` answers only the user who has started it."""

import os
import socket
import threading
from contextlib import closing
from http.client import HTTPConnection

import pytest

from reprise.reports.site.server import make_server

pytestmark = [pytest.mark.real, pytest.mark.slow]

COLLEAGUE = 61001


@pytest.fixture
def port(tmp_path, require):
    require("namespaces", "lets the test be other users")
    (tmp_path / "notes.txt").write_text("mine")
    with make_server(tmp_path, "127.0.0.1", 0) as server:
        serving = threading.Thread(target=server.serve_forever, args=(0.01,))
        serving.start()
        yield server.port
        server.shutdown()
        serving.join()


def answer_for(user, port, host="127.0.0.1"):
    with closing(HTTPConnection("127.0.0.1", port)) as connection:
        connection.sock = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
        os.fchown(connection.sock.fileno(), user, user)
        connection.sock.connect((host, port))
        connection.request("GET", "/files/notes.txt")
        response = connection.getresponse()
        return response.status, b"mine" in response.read()


@pytest.mark.parametrize("host", ["127.0.0.1", "::ffff:127.0.0.1"])
def test_another_user_of_the_machine_is_refused(port, host):
    """Linux lists the sockets of IPv6 apart."""
    assert answer_for(os.geteuid(), port, host) == (200, True)
    assert answer_for(COLLEAGUE, port, host) == (403, False)


def test_a_server_under_sudo_answers_its_caller(port, monkeypatch):
    """The browser does not run as root."""
    monkeypatch.setenv("SUDO_UID", str(COLLEAGUE))

    assert answer_for(COLLEAGUE, port) == (200, True)
