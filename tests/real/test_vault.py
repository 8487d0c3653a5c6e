"""The key-encryption key in a real Vault: the whole life cycle of a node, and what
Vault refuses.
"""

import json
import os
import re
import socket
import subprocess
import sys
import time
from contextlib import contextmanager
from pathlib import Path

import pytest

from reprise.cluster.reference.encryption.errors import KeyServiceFailed
from reprise.cluster.reference.node.key_file import key_source
from reprise.commands.cli.reference.keys import command
from reprise.harness.errors import UserMistake

ROOT = Path(__file__).parents[2]
START_S = 60
TOKEN = "root"

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("systems")]


class Vault:
    """A development server on this machine with a certificate of its own."""

    def __init__(self, program, folder, port):
        self.program, self.folder = program, folder
        self.environment = {
            "VAULT_ADDR": f"https://127.0.0.1:{port}",
            "VAULT_TOKEN": TOKEN,
            "VAULT_CACERT": str(folder / "vault-ca.pem"),
        }

    def __call__(self, *arguments):
        """Run the command line of Vault and return its output."""
        environment = {**os.environ, **self.environment, "HOME": str(self.folder)}
        done = subprocess.run(
            [self.program, *arguments], env=environment, capture_output=True, text=True, check=True
        )
        return done.stdout.strip()

    def token(self, *, may, options=()):
        """Return a new token that may only `may`, such as decrypt, with the key `reprise`."""
        (self.folder / "policy").write_text(
            json.dumps({"path": {f"transit/{may}/reprise": {"capabilities": ["update"]}}})
        )
        self("policy", "write", may, str(self.folder / "policy"))
        return self("token", "create", f"-policy={may}", "-field=token", *options)


def free_port():
    with socket.socket() as one:
        one.bind(("127.0.0.1", 0))
        return one.getsockname()[1]


@pytest.fixture
def vault(tmp_path, require, monkeypatch):
    """A server whose transit engine has the key `reprise`; the environment of this process names
    it.
    """
    program = require("vault", "holds the key")
    folder = tmp_path / "vault"
    folder.mkdir()
    port = free_port()
    arguments = ["-dev-tls", f"-dev-tls-cert-dir={folder}", f"-dev-root-token-id={TOKEN}"]
    arguments += ["-dev-no-store-token", f"-dev-listen-address=127.0.0.1:{port}"]
    with (folder / "log").open("w") as log:
        server = subprocess.Popen(
            [program, "server", *arguments],
            env={**os.environ, "HOME": str(folder)},
            stdout=log,
            stderr=log,
        )
    try:
        deadline = time.monotonic() + START_S
        while "Unseal Key: " not in (folder / "log").read_text():
            assert server.poll() is None, (folder / "log").read_text()
            assert time.monotonic() < deadline
            time.sleep(0.05)
        one = Vault(program, folder, port)
        one("secrets", "enable", "transit")
        one("write", "-f", "transit/keys/reprise")
        for name, value in one.environment.items():
            monkeypatch.setenv(name, value)
        yield one
    finally:
        server.terminate()
        server.wait(30)


def keys(*arguments):
    """The exit code of a command."""
    return command.main([str(argument) for argument in arguments], standalone_mode=False)


@contextmanager
def running(start):
    """A node that is killed at the end."""
    node = subprocess.Popen(start, cwd=ROOT, stderr=subprocess.DEVNULL)
    try:
        yield
    finally:
        node.kill()
        node.wait(30)


def succeeds(*arguments):
    """Repeat a command until the node has started and leads."""
    deadline = time.monotonic() + START_S
    while keys(*arguments) != 0:
        assert time.monotonic() < deadline


def test_a_node_whose_key_is_in_vault_completes_the_life_cycle(
    vault, tmp_path, capsys, monkeypatch
):
    """It needs Vault at its start only, and a token that may do nothing but decrypt."""
    key = tmp_path / "node.key"
    assert keys("protect", key, "--with", "transit/reprise") == 0
    nodes = ("--nodes", f"n1=127.0.0.1:{free_port()}")
    start = [sys.executable, "-m", "reprise.reference_node", "--name", "n1", *nodes]
    start += ["--directory", str(tmp_path), "--key-file", str(key)]
    monkeypatch.setenv("VAULT_TOKEN", vault.token(may="decrypt"))

    with running(start):
        succeeds("bootstrap", *nodes, "--key-file", key)
        assert keys("encrypt-values", *nodes) == keys("encrypt-log", *nodes) == 0
        assert keys("rotate", "storage", *nodes, "--key-file", key) == 0
        vault("operator", "seal")
        assert keys("encrypt-values", *nodes) == 0
    refused = subprocess.run(start, cwd=ROOT, capture_output=True, text=True, check=False)
    assert refused.returncode == 1
    assert "Vault is sealed" in refused.stderr

    log = (vault.folder / "log").read_text()
    vault("operator", "unseal", re.search("Unseal Key: (.*)", log)[1])
    capsys.readouterr()
    with running(start):
        succeeds("status", *nodes)
        assert "values: key 3, encrypted since entry" in capsys.readouterr().out


def test_what_vault_refuses_is_named_in_one_line(vault, tmp_path):
    """Wrong, expired and restricted tokens, keys that are missing or others, an unknown
    certificate.
    """
    file = tmp_path / "node.key"
    keys("protect", file, "--with", "transit/reprise")
    text = file.read_text()
    vault("write", "-f", "transit/keys/other")
    expired = vault.token(may="decrypt", options=["-ttl=1s"])
    time.sleep(1.5)

    for content, environment, words in (
        (text, {"VAULT_TOKEN": "wrong"}, "refuses the token"),
        (text, {"VAULT_TOKEN": expired}, "refuses the token"),
        (text, {"VAULT_TOKEN": vault.token(may="encrypt")}, "refuses the token"),
        (text.replace("/reprise", "/gone"), {}, "encryption key not found"),
        (text.replace("/reprise", "/other"), {}, "authentication failed"),
        (text.replace("transit/", "nowhere/"), {}, "no handler for route"),
        (text, {"VAULT_CACERT": ""}, "is not trusted: .* in VAULT_CACERT"),
        (text, {"VAULT_CACERT": str(file)}, "VAULT_CACERT names no file of certificates"),
        (text, {"VAULT_ADDR": vault.environment["VAULT_ADDR"].replace("s:", ":")}, "VAULT_ADDR"),
    ):
        file.write_text(content)
        with pytest.raises(KeyServiceFailed, match=words) as failure:
            key_source(str(file), {**vault.environment, **environment})()
        assert "\n" not in str(failure.value)


def test_a_key_file_follows_a_rotation_in_vault(vault, tmp_path, monkeypatch):
    """The old file still opens; `protect` encrypts it with the new version, after which the old one
    may go.
    """
    file = tmp_path / "node.key"
    keys("protect", file, "--with", "transit/reprise")
    source = key_source(str(file), vault.environment)
    key = source()
    vault("write", "-f", "transit/keys/reprise/rotate")
    assert source() == key

    with monkeypatch.context() as patch:
        patch.setenv("VAULT_TOKEN", vault.token(may="decrypt"))
        with pytest.raises(UserMistake, match="refuses the token"):
            keys("protect", file, "--with", "transit/reprise")
    old = file.read_text()
    keys("protect", file, "--with", "transit/reprise")
    vault("write", "transit/keys/reprise/config", "min_decryption_version=2")
    assert source() == key
    file.write_text(old)
    with pytest.raises(KeyServiceFailed, match="too old"):
        source()
