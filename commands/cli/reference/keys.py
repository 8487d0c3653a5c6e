"""``reprise keys``: administer the data keys of a running reference cluster."""

from __future__ import annotations

import asyncio
import os
import tempfile
from base64 import b64encode
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import click

from reprise.commands.cli.help_page import CommandGroup
from reprise.commands.cli.reference.file_owner import take_owner
from reprise.harness.errors import UserMistake

EXIT_STATUS: Final = {"ok": 0, "refused": 1, "unknown": 2}
_ADDRESS_EXAMPLE: Final = "NAME=HOST:PORT,..."


class NodesType(click.ParamType[dict[str, tuple[str, int]]]):
    """Names and addresses of nodes."""

    name = "addresses"

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> dict[str, tuple[str, int]]:
        from reprise.cluster.reference.node.start_node import parse_addresses

        try:
            return parse_addresses(str(value))
        except ValueError:
            self.fail(f"{value!r} is no list of nodes; write {_ADDRESS_EXAMPLE}", param, ctx)


_nodes = click.option(
    "--nodes", type=NodesType(), required=True, metavar=_ADDRESS_EXAMPLE, help="Where nodes listen."
)
key_file_option = click.option(
    "--key-file",
    type=click.Path(path_type=Path),
    help="The key-encryption key of the nodes: 32 bytes, for its owner only. "
    "Default: the variable REPRISE_NODE_KEY.",
)


@click.group(name="keys", cls=CommandGroup, example="keys status --nodes n1=127.0.0.1:7000")
def command() -> None:
    """Administer the data keys of a running cluster.

    The nodes must have been started with a key-encryption key.

    See docs/reference-cluster.md#data-keys.

    Exit codes: 0 the change took effect, 1 it had no effect, 2 outcome unknown. It is safe to
    repeat a command.
    """


@command.command(example="keys status --nodes n1=127.0.0.1:7000")
@_nodes
def status(nodes: dict[str, tuple[str, int]]) -> int:
    """Show the data keys that each node has."""
    worst = 0
    for name, address in nodes.items():
        reply = _ask({name: address}, "GetSidecarState", {})
        worst = max(worst, EXIT_STATUS[reply.status])
        click.echo(f"{name}: {_state(reply.value) if reply.status == 'ok' else reply.message}")
    return worst


@command.command(example="keys bootstrap --nodes n1=127.0.0.1:7000 --key-file node.key")
@_nodes
@key_file_option
def bootstrap(nodes: dict[str, tuple[str, int]], key_file: Path | None) -> int:
    """Create the first two data keys, 1 for values and 2 for log entries."""
    body = {
        "storage_dek_id": 1,
        "wrapped_storage_dek": _new_key(key_file),
        "raft_dek_id": 2,
        "wrapped_raft_dek": _new_key(key_file),
    }
    return _change(nodes, "BootstrapEncryption", body, "data keys 1 and 2 are in use")


@command.command(example="keys rotate storage --nodes n1=127.0.0.1:7000 --key-file node.key")
@click.argument("purpose", type=click.Choice(["storage", "raft"]))
@_nodes
@key_file_option
def rotate(purpose: str, nodes: dict[str, tuple[str, int]], key_file: Path | None) -> int:
    """Create a new data key for PURPOSE: storage (values) or raft (log entries).

    A node that is started with --rotate-on-start replaces both once, as soon as it leads.
    """
    present = _ask(nodes, "GetSidecarState", {})
    if present.status != "ok":
        return _print_reply(present, "")
    key_id = max(map(int, present.value["wrapped_deks_by_id"]), default=0) + 1
    body = {"purpose": purpose, "new_dek_id": key_id, "wrapped_new_dek": _new_key(key_file)}
    return _change(nodes, "RotateDEK", body, f"data key {key_id} is in use")


@command.command(name="encrypt-values", example="keys encrypt-values --nodes n1=127.0.0.1:7000")
@_nodes
def encrypt_values(nodes: dict[str, tuple[str, int]]) -> int:
    """Store every value written from now on in an encrypted envelope. There is no way back.

    Nothing changes unless every member answers and has a key. Earlier values stay in cleartext.
    """
    return _change(nodes, "EnableStorageEnvelope", {}, "new values are encrypted")


@command.command(name="encrypt-log", example="keys encrypt-log --nodes n1=127.0.0.1:7000")
@_nodes
def encrypt_log(nodes: dict[str, tuple[str, int]]) -> int:
    """Encrypt every log entry from now on. There is no way back.

    Nothing changes unless every member answers and has a key, and there is one Raft group. Earlier
    entries stay in cleartext.
    """
    return _change(nodes, "EnableRaftEnvelope", {}, "new log entries are encrypted")


@command.command(example="keys protect node.key --with transit/reprise")
@click.argument("key_file", type=click.Path(path_type=Path))
@click.option(
    "--with", "name", required=True, metavar="MOUNT/NAME", help="The key of the service's engine."
)
def protect(key_file: Path, name: str) -> int:
    """Let a key service encrypt the key in KEY_FILE; create a key if there is no such file.

    The service speaks Vault's transit protocol; VAULT_ADDR and VAULT_TOKEN say where it is, and
    VAULT_CACERT and VAULT_NAMESPACE work as in Vault. A node asks it once, when it starts.

    Set it up with: vault secrets enable transit && vault write -f transit/keys/reprise

    This command needs a token that may encrypt and decrypt with that key; nodes and other commands
    only decrypt. After a rotation in Vault the file still opens, but repeat this command before you
    raise min_decryption_version.
    """
    from reprise.cluster.reference.encryption.aes_gcm import KEY_BYTES
    from reprise.cluster.reference.node.key_file import read_key_file
    from reprise.cluster.reference.node.key_service import unwrap_text, wrap_text

    with _key_errors():
        key = read_key_file(key_file, os.environ) if key_file.exists() else os.urandom(KEY_BYTES)
        text = wrap_text(key, name, os.environ)
        if unwrap_text(text, os.environ) != key:  # the file may be the only copy of the key
            raise UserMistake(f"{name} decrypts to another key; {key_file} was not changed")
        descriptor, unique = tempfile.mkstemp(prefix=f".{key_file.name}.", dir=key_file.parent)
        temporary = Path(unique)
        take_owner(temporary, key_file)
        with os.fdopen(descriptor, "w") as file:
            file.write(f"{text}\n")
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(key_file)
    click.echo(f"{key_file} can be used only with {name} of the key service now")
    return 0


def _change(nodes: dict[str, tuple[str, int]], method: str, body: dict[str, Any], done: str) -> int:
    return _print_reply(_ask(nodes, method, body), done)


def _print_reply(reply: Any, done: str) -> int:
    """Print the outcome and return the exit code."""
    if reply.status == "ok":
        click.echo(f"{done} (since entry {reply.value['index']})")
    else:
        effect = "no effect" if reply.status == "refused" else "outcome unknown, try again"
        click.echo(f"{effect}: {reply.message}", err=True)
    return EXIT_STATUS[reply.status]


def _ask(nodes: dict[str, tuple[str, int]], method: str, body: dict[str, Any]) -> Any:
    from reprise.cluster.reference.query_cli import query_leader
    from reprise.cluster.requests import Request

    return asyncio.run(query_leader(nodes, Request(f"admin.{method}", body)))


def _new_key(key_file: Path | None) -> str:
    """Return a new data key, wrapped. Raise UserMistake."""
    from reprise.cluster.reference.encryption.aes_gcm import KEY_BYTES, NONCE_BYTES
    from reprise.cluster.reference.encryption.key_wrapping import wrap_key
    from reprise.cluster.reference.node.key_file import KEY_VARIABLE, key_source

    source = key_source("" if key_file is None else str(key_file), os.environ)
    if source is None:
        raise UserMistake(f"new data keys need --key-file or {KEY_VARIABLE}")
    with _key_errors():
        kek = source()
    return b64encode(wrap_key(kek, os.urandom(NONCE_BYTES), os.urandom(KEY_BYTES))).decode()


@contextmanager
def _key_errors() -> Iterator[None]:
    """Turn what reading a key raises into UserMistake."""
    from reprise.cluster.reference.encryption.errors import (
        BadKeySize,
        InsecureKekFile,
        KeyServiceFailed,
    )

    try:
        yield
    except (BadKeySize, InsecureKekFile, KeyServiceFailed, OSError) as error:
        raise UserMistake(str(error)) from None


def _state(state: Mapping[str, Any]) -> str:
    if not state["wrapped_deks_by_id"]:
        return "no data keys"
    since = {
        name: f"encrypted since entry {index}" if index else "in cleartext"
        for name, index in (
            ("values", state["storage_envelope_cutover_index"]),
            ("log", state["raft_envelope_cutover_index"]),
        )
    }
    return (
        f"data keys {', '.join(state['wrapped_deks_by_id'])}; values: key "
        f"{state['active_storage_id']}, {since['values']}; log: key {state['active_raft_id']}, "
        f"{since['log']}"
    )
