"""The key-encryption key from a key service: a small server on this machine speaks Vault's transit
protocol.
"""

import json
import os
import socket
import threading
from base64 import b64decode, b64encode
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from key_lab import BOOTSTRAP, change, lab_with_keys, rotation, settled

from reprise.cluster.reference.encryption.errors import BadKeySize, KeyServiceFailed
from reprise.cluster.reference.node import key_service
from reprise.cluster.reference.node.key_file import KEY_VARIABLE, key_source
from reprise.cluster.reference.node.key_service import unwrap_text, wrap_text
from reprise.commands.cli.reference.keys import command
from reprise.harness.checkers.reference.run_keys import KEK
from reprise.harness.errors import UserMistake

TOKEN = "s.token"


class Transit(BaseHTTPRequestHandler):
    """Encrypts by reversing, under keys that differ by name only; creates a missing key as Vault
    does.
    """

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        _, _, mount, method, name = self.path.split("/")
        self.server.answers.wait(10)
        keys = self.server.keys.get(self.headers.get("X-Vault-Namespace", ""), set())
        if self.headers["X-Vault-Token"] != TOKEN:
            self.answer(403, {"errors": ["2 errors occurred:\n\t* permission denied\n\n"]})
        elif mount != "transit":
            self.answer(404, {"errors": [f'no handler for route "{mount}/{method}/{name}".']})
        elif method == "encrypt":
            keys.add(name)
            sealed = b64encode(name.encode() + b":" + b64decode(body["plaintext"])[::-1]).decode()
            self.answer(200, {"data": {"ciphertext": f"vault:v1:{sealed}"}})
        elif not self.server.may_decrypt:
            self.answer(403, {"errors": ["1 error occurred:\n\t* permission denied\n\n"]})
        elif name not in keys:
            self.answer(400, {"errors": ["encryption key not found"]})
        else:
            owner, _, key = b64decode(body["ciphertext"].split(":")[2]).partition(b":")
            if owner != name.encode():
                self.answer(400, {"errors": ["cipher: message authentication failed"]})
            else:
                key = self.server.other_key or key[::-1]
                self.answer(200, {"data": {"plaintext": b64encode(key).decode()}})

    def answer(self, status, content):
        with suppress(ConnectionError):
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(content).encode())

    def log_message(self, *_):
        """Say nothing."""


@pytest.fixture
def service():
    """The server and the environment of a node that uses it."""
    server = ThreadingHTTPServer(("127.0.0.1", 0), Transit)
    server.daemon_threads = False
    server.answers = threading.Event()
    server.answers.set()
    server.may_decrypt = True
    server.other_key = b""
    server.keys = {"": {"other"}, "team": set()}
    thread = threading.Thread(target=server.serve_forever, args=(0.01,))
    thread.start()
    environment = {"VAULT_ADDR": f"http://127.0.0.1:{server.server_port}", "VAULT_TOKEN": TOKEN}
    try:
        yield server, environment
    finally:
        server.answers.set()
        server.shutdown()
        server.server_close()
        thread.join()


@pytest.fixture
def file(tmp_path, service):
    """A key file that the service has encrypted."""
    path = tmp_path / "node.key"
    path.write_text(wrap_text(KEK, "transit/reprise", service[1]) + "\n")
    path.chmod(0o600)
    return path


def test_a_node_gets_its_key_from_the_service(file, service):
    """The file and the variable hold the key as the service has encrypted it, never the key."""
    assert KEK not in file.read_bytes()
    assert key_source(str(file), service[1])() == KEK
    assert key_source("", {**service[1], KEY_VARIABLE: file.read_text()})() == KEK


def test_a_running_node_needs_no_service(file, service):
    """It rotates keys, reads and writes while the service is down; only the next start is refused,
    in one line.
    """
    server, environment = service
    lab = lab_with_keys()
    lab.kek = key_source(str(file), environment)
    lab.start()
    settled(lab)
    server.shutdown()
    server.server_close()

    change(lab, "BootstrapEncryption", BOOTSTRAP)
    change(lab, "EnableStorageEnvelope", {})
    change(lab, "RotateDEK", rotation("storage", 3))
    assert lab.put("k", 1, 1).status == "ok"
    lab.die()
    with pytest.raises(KeyServiceFailed, match=r"cannot be reached: .* start it, or correct"):
        lab.start()


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"VAULT_TOKEN": "old"}, "refuses the token in VAULT_TOKEN"),
        ({"VAULT_TOKEN": ""}, "needs VAULT_TOKEN"),
        ({"VAULT_TOKEN": f"{TOKEN}\r"}, "VAULT_TOKEN has a space, a line end"),
        ({"VAULT_TOKEN": f"{TOKEN}\n"}, "VAULT_TOKEN has a space, a line end"),
        ({"VAULT_ADDR": "127.0.0.1"}, "no http address"),
    ],
)
def test_a_wrong_environment_is_named(file, service, changes, words):
    """One line says which variable is wrong, and never holds the token."""
    with pytest.raises(KeyServiceFailed, match=words) as failure:
        key_source(str(file), {**service[1], **changes})()
    assert "\n" not in str(failure.value)
    assert TOKEN not in str(failure.value)


@pytest.mark.parametrize(
    ("name", "words"),
    [("other", "authentication failed"), ("gone", "encryption key not found")],
)
def test_another_key_of_the_service_is_refused(file, service, name, words):
    """What the service says is passed on."""
    file.write_text(file.read_text().replace("/reprise", f"/{name}"))
    with pytest.raises(KeyServiceFailed, match=f"cannot decrypt with transit/{name}.*{words}"):
        key_source(str(file), service[1])()


def test_a_key_may_be_in_a_namespace(service):
    """Then it is not found outside."""
    inside = {**service[1], "VAULT_NAMESPACE": "team"}
    text = wrap_text(KEK, "transit/reprise", inside)
    assert unwrap_text(text, inside) == KEK
    with pytest.raises(KeyServiceFailed, match="encryption key not found"):
        unwrap_text(text, service[1])


def test_a_slow_service_is_given_up(file, service, monkeypatch):
    """After the timeout, with one line."""
    monkeypatch.setattr(key_service, "_TIMEOUT_S", 0.05)
    service[0].answers.clear()
    with pytest.raises(KeyServiceFailed, match="did not answer"):
        key_source(str(file), service[1])()


def hang_up(listener):
    """Accept one connection and close it."""
    connection, _ = listener.accept()
    connection.close()


def test_what_is_no_answer_of_a_key_service_is_refused(file, service):
    """A server that closes the connection, and one whose key has another size."""
    with socket.create_server(("127.0.0.1", 0)) as other:
        closing = threading.Thread(target=hang_up, args=(other,))
        closing.start()
        address = f"http://127.0.0.1:{other.getsockname()[1]}"
        with pytest.raises(KeyServiceFailed, match="cannot be reached"):
            key_source(str(file), {**service[1], "VAULT_ADDR": address})()
        closing.join()
    file.write_text(wrap_text(KEK[:16], "transit/reprise", service[1]))
    with pytest.raises(BadKeySize):
        key_source(str(file), service[1])()


def test_the_command_protects_a_key_file(tmp_path, service, monkeypatch):
    """A plain key stays the same key; a missing file gets a new one; a wrong token
    changes nothing.
    """
    for name, value in service[1].items():
        monkeypatch.setenv(name, value)

    def protect(path, key="transit/reprise"):
        return command.main(["protect", str(path), "--with", key], standalone_mode=False)

    plain, new = tmp_path / "plain", tmp_path / "new"
    plain.write_bytes(KEK)
    plain.chmod(0o600)
    with pytest.raises(UserMistake, match="no handler for route"):
        protect(plain, "nowhere/reprise")
    assert plain.read_bytes() == KEK

    assert protect(plain) == protect(new) == 0
    assert KEK not in plain.read_bytes()
    assert key_source(str(plain), service[1])() == KEK
    assert len(key_source(str(new), service[1])()) == 32


@pytest.mark.parametrize(
    ("behaviour", "words"),
    [
        ({"may_decrypt": False}, "refuses the token"),
        ({"other_key": bytes(32)}, "decrypts to another key"),
    ],
)
def test_a_key_that_the_service_does_not_give_back_stays_in_its_file(
    tmp_path, service, monkeypatch, behaviour, words
):
    """The file may be the only copy, and a token may be allowed to encrypt but not to decrypt."""
    server, environment = service
    vars(server).update(behaviour)
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    plain = tmp_path / "plain"
    plain.write_bytes(KEK)
    plain.chmod(0o600)

    with pytest.raises(UserMistake, match=words):
        command.main(["protect", str(plain), "--with", "transit/reprise"], standalone_mode=False)
    assert plain.read_bytes() == KEK


def test_a_key_file_that_root_protects_still_belongs_to_the_user_of_the_node(
    tmp_path, service, monkeypatch
):
    """Otherwise the node could not read it."""
    if os.geteuid() != 0:
        pytest.skip("only root can give files to another user")
    for name, value in service[1].items():
        monkeypatch.setenv(name, value)
    plain = tmp_path / "plain"
    plain.write_bytes(KEK)
    plain.chmod(0o600)
    os.chown(plain, 12345, 12345)

    command.main(["protect", str(plain), "--with", "transit/reprise"], standalone_mode=False)
    assert (plain.stat().st_uid, plain.stat().st_gid) == (12345, 12345)
