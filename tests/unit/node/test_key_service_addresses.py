"""Where the token of the key service goes: below the path of its address, and after a standby's
redirect.
"""

import json
import threading
from base64 import b64encode
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import urlsplit

import pytest

from reprise.cluster.reference.encryption.errors import KeyServiceFailed
from reprise.cluster.reference.node import key_service
from reprise.cluster.reference.node.key_service import VaultTransit

CALL = "/v1/transit/encrypt/k"


class Vault(BaseHTTPRequestHandler):
    """Keeps each request; answers with the server's `redirect` if it has one."""

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        headers = [self.headers[name] for name in ("X-Vault-Token", "Authorization")]
        self.server.requests.append((self.path, *headers))
        status, location = self.server.redirect or (200, "")
        self.send_response(status)
        self.send_header("Location", location)
        self.end_headers()
        self.wfile.write(json.dumps({"data": {"ciphertext": body["plaintext"]}}).encode())

    def log_message(self, *_):
        """Say nothing."""


@contextmanager
def serving():
    with HTTPServer(("127.0.0.1", 0), Vault) as server:
        server.requests, server.redirect = [], None
        server.host = f"127.0.0.1:{server.server_port}"
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield server
        server.shutdown()
        thread.join()


@pytest.fixture
def servers():
    with ExitStack() as closing:
        yield closing.enter_context(serving()), closing.enter_context(serving())


def wrap(address):
    return VaultTransit("transit/k", {"VAULT_ADDR": address, "VAULT_TOKEN": "t"}).wrap(b"key")


@pytest.mark.parametrize(("path", "prefix"), [("/", ""), ("/vault", "/vault"), ("/a/b/\n", "/a/b")])
def test_the_path_of_the_address_is_kept(servers, path, prefix):
    """With or without a slash at its end."""
    vault, _ = servers

    assert wrap(f"http://{vault.host}{path}") == "a2V5"
    assert vault.requests == [(prefix + CALL, "t", None)]


def test_a_standby_passes_the_call_to_the_active_node(servers):
    """Body and token go along, the password of the first address does not."""
    standby, active = servers
    standby.redirect = (307, f"http://{active.host}{CALL}")

    assert wrap(f"http://me:p%40@{standby.host}") == "a2V5"
    assert standby.requests == [(CALL, "t", f"Basic {b64encode(b'me:p@').decode()}")]
    assert active.requests == [(CALL, "t", None)]


@pytest.mark.parametrize(
    ("status", "location"),
    [
        (307, "http://127.0.0.1:{port}/login"),
        (307, "http://localhost:{port}" + CALL),
        (302, "http://127.0.0.1:{port}" + CALL),
        (307, ""),
    ],
)
def test_other_redirects_are_named_and_get_no_token(servers, status, location):
    """To a login page, to another host without TLS, of another kind, and to nowhere."""
    first, other = servers
    first.redirect = (status, location.format(port=other.server_port))

    with pytest.raises(KeyServiceFailed, match=f"redirects to '{first.redirect[1]}' .* VAULT_ADDR"):
        wrap(f"http://{first.host}")
    assert (len(first.requests), other.requests) == (1, [])


def test_only_one_redirect_is_followed(servers):
    """A standby that names itself is asked twice."""
    vault, _ = servers
    vault.redirect = (307, CALL)

    with pytest.raises(KeyServiceFailed, match="redirects to"):
        wrap(f"http://{vault.host}")
    assert len(vault.requests) == 2


@pytest.mark.parametrize(
    ("target", "followed"), [("https://b.example", True), ("http://a.example", False)]
)
def test_a_token_that_came_by_tls_goes_on_only_by_tls(target, followed):
    """Then also to another host, whose certificate is checked."""
    first = urlsplit(f"https://a.example{CALL}")

    assert key_service._may_follow(first, urlsplit(target + CALL), CALL) is followed


@pytest.mark.parametrize(
    "address", ["https://me:SECRET@{host}", "http://127.0.0.1:SECRET/x@{host}", "me:SECRET@{host}"]
)
def test_no_message_repeats_a_password(servers, address):
    """Neither of a service that cannot be reached, nor of an address that is not valid."""
    with pytest.raises(KeyServiceFailed, match="cannot be reached") as failure:
        wrap(address.format(host=servers[0].host))

    assert "SECRET" not in str(failure.value)
