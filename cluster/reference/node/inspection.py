"""Describe the disk of a stopped node for a person: entries, rows and keys by their meaning.

Nothing is recovered: each store folder is read as it was found, also one that an interrupted
replacement left, and stale files are listed. `dump` returns hashes and raw rows for checkers.
"""

from __future__ import annotations

import zlib
from collections.abc import Callable
from typing import Any, Final

import msgspec

from reprise.cluster.reference.encryption.envelope import decode_envelope
from reprise.cluster.reference.encryption.node_keys import FRAME_BYTES, is_framed
from reprise.cluster.reference.encryption.payloads import (
    decode_bootstrap,
    decode_registration,
    decode_rotation,
)
from reprise.cluster.reference.encryption.registry_rows import (
    decode_index,
    decode_key,
    decode_row,
    index_key,
    is_registry_key,
)
from reprise.cluster.reference.encryption.sidecar import SIDECAR_NAME, decode_sidecar
from reprise.cluster.reference.machine.entries import (
    OPCODE_BATCH,
    OPCODE_BOOTSTRAP,
    OPCODE_KV,
    OPCODE_LEASE,
    OPCODE_REGISTRATION,
    OPCODE_ROTATION,
    body_of,
    decode_lease,
    opcode_of,
)
from reprise.cluster.reference.machine.kv_requests import (
    KvRequest,
    decode_batch,
    decode_kv,
    decode_value,
)
from reprise.cluster.reference.machine.row_keys import SESSION_PREFIX, USER_PREFIX, VERSION_PREFIX
from reprise.cluster.reference.machine.sealed_rows import is_encrypted, key_of
from reprise.cluster.reference.machine.snapshot_stream import restore_pairs
from reprise.cluster.reference.machine.state_hash import StateHash
from reprise.cluster.reference.machine.versioned_rows import read_version
from reprise.cluster.reference.node.journal import RaftJournal
from reprise.cluster.reference.node.membership import configuration_as_data
from reprise.cluster.reference.node.peers import Peers
from reprise.cluster.reference.node.skipped_entries import read_skipped
from reprise.cluster.reference.probe import SilentProbe
from reprise.cluster.reference.raft.configuration import decode_configuration, is_configuration
from reprise.cluster.reference.raft.messages import Entry, SnapshotMeta
from reprise.cluster.reference.storage.sim_disk import SimDisk
from reprise.cluster.reference.storage.snapshot_files import SnapshotFiles, SnapshotUnusable
from reprise.cluster.reference.storage.sqlite_store import DATABASE_NAME, SqliteStore

_STALE: Final = (".tmp", ".spool", ".backup", ".new")


def inspect_disk(disk: SimDisk) -> dict[str, Any]:
    """Return the content of `disk` as plain data. An unreadable part is ``{"unreadable": why}``.

    `disk` must be a private copy: reading it removes its stale files.
    """
    stale = _stale_files(disk, "")
    sidecar = _readable(_sidecar, disk) if disk.exists(SIDECAR_NAME) else None
    cutover = 0 if sidecar is None else sidecar.get("raft_envelope_cutover_index", 0)
    groups = [name for name in disk.list("") if name.startswith("g") and name[1:].isdigit()]
    return {
        "groups": {
            name[1:]: _group(disk, name, cutover) for name in sorted(groups, key=_group_number)
        },
        "sidecar": sidecar,
        "stale": stale,
    }


def _group_number(name: str) -> int:
    return int(name[1:])


def _readable(read: Callable[..., Any], *arguments: Any) -> Any:
    try:
        return read(*arguments)
    except Exception as error:  # noqa: BLE001 - any damage of this disk is part of the report
        return {"unreadable": f"{type(error).__name__}: {error}"}


def _content(disk: SimDisk, path: str) -> bytes:
    file = disk.open(path)
    try:
        return file.read(0, file.size())
    finally:
        file.close()


def _stale_files(disk: SimDisk, parent: str) -> list[str]:
    """Return what an interrupted write left; a folder ends with ``/`` and stands for its files."""
    found: list[str] = []
    for name in disk.list(parent):
        path = f"{parent}/{name}" if parent else name
        try:
            disk.open(path).close()
            end = ""
        except IsADirectoryError:
            end = "/"
        if any(part in name for part in _STALE):
            found.append(path + end)
        elif end:
            found += _stale_files(disk, path)
    return found


def _group(disk: SimDisk, root: str, cutover: int) -> dict[str, Any]:
    names = disk.list(root)
    stores = [name for name in names if name == "store" or name.startswith("store.")]
    return {
        "peers": _readable(_peers, disk, root) if "peers.json" in names else None,
        "log": _readable(_log, disk, root, cutover) if "wal" in names else None,
        "skipped": _readable(_skipped, disk, root),
        "snapshots": _readable(_snapshots, disk, root) if "snap" in names else [],
        "stores": {name: _readable(_store, disk, f"{root}/{name}") for name in stores},
    }


def _peers(disk: SimDisk, root: str) -> dict[str, Any]:
    peers = msgspec.json.decode(_content(disk, f"{root}/peers.json"), type=Peers)
    configuration = peers.configuration
    return {
        "node": peers.node,
        "voters": list(peers.voters),
        "configuration": configuration and configuration_as_data(configuration),
    }


def _skipped(disk: SimDisk, root: str) -> list[dict[str, Any]]:
    return [msgspec.to_builtins(entry) for entry in read_skipped(disk, _group_number(root))]


def _log(disk: SimDisk, root: str, cutover: int) -> dict[str, Any]:
    """Return log and hard state; entries after `cutover`, unless that is 0, are encrypted."""
    journal = RaftJournal.open(disk, f"{root}/wal", SilentProbe(), 1 << 62)
    found = journal.recovered
    journal.close()
    state = found.hard_state
    return {
        "hard_state": {"term": state.term, "vote": state.vote, "commit": state.commit},
        "snapshot_index": found.snapshot.index,
        "torn_bytes": found.torn_bytes,
        "entries": [
            _entry(entry, encrypted=0 < cutover < entry.index and is_framed(entry.data))
            for entry in found.entries
        ],
    }


def _entry(entry: Entry, *, encrypted: bool) -> dict[str, Any]:
    try:
        kind, text = _encrypted(entry) if encrypted else _meaning(entry)
    except Exception as error:  # noqa: BLE001 - an entry that no replica can apply is worth showing
        kind, text = "malformed", str(error)
    return {
        "index": entry.index,
        "term": entry.term,
        "bytes": len(entry.data),
        "kind": kind,
        "text": text,
    }


def _encrypted(entry: Entry) -> tuple[str, str]:
    return "encrypted", f"by key {decode_envelope(entry.data[FRAME_BYTES:]).key_id}"


def _meaning(entry: Entry) -> tuple[str, str]:
    """Return the kind of an entry and what it says. Raise what the decoders raise."""
    if is_configuration(entry.data):
        configuration = decode_configuration(entry.data, entry.index)
        roles = (
            ("voters", configuration.voters),
            ("outgoing", configuration.outgoing),
            ("learners", configuration.learners),
        )
        return "configuration", "; ".join(f"{role} {', '.join(n)}" for role, n in roles if n)
    opcode, body = opcode_of(entry.data), body_of(entry.data)
    if opcode == OPCODE_KV:
        return "kv", _request(decode_kv(body))
    if opcode == OPCODE_BATCH:
        return "batch", "; ".join(_request(request) for request in decode_batch(body))
    if opcode == OPCODE_LEASE:
        return "lease", f"clock ceiling {decode_lease(body)} ms"
    if opcode == OPCODE_REGISTRATION:
        writer = decode_registration(body)
        return (
            "registration",
            f"{writer.full_node_id:016x} under key {writer.dek_id}, epoch {writer.local_epoch}",
        )
    if opcode == OPCODE_BOOTSTRAP:
        first = decode_bootstrap(body)
        return "bootstrap", f"storage key {first.storage_dek_id}, raft key {first.raft_dek_id}"
    if opcode == OPCODE_ROTATION:
        rotation = decode_rotation(body)
        return "rotation", f"sub-tag 0x{rotation.sub_tag:02x}, key {rotation.dek_id}"
    return ("no-op", "") if opcode < 0 else ("unknown", f"opcode 0x{opcode:02x}")


def _request(request: KvRequest) -> str:
    value = "" if request.value is None else f" {request.value!r}"
    key = f" {request.key}" if request.key else ""
    return f"{request.op}{key}{value} (request {request.sequence} of {request.client})"


def _snapshots(disk: SimDisk, root: str) -> list[dict[str, Any]]:
    names = [name.partition(".") for name in disk.list(f"{root}/snap")]
    indexes = sorted({int(stem, 16) for stem, _, end in names if end in ("fsm", "snap")})
    files = SnapshotFiles(disk, f"{root}/snap", SilentProbe())
    return [{"index": index, **_snapshot(files, index)} for index in indexes]


def _snapshot(files: SnapshotFiles, index: int) -> dict[str, Any]:
    try:
        meta = msgspec.msgpack.decode(files.check(index).meta, type=SnapshotMeta)
        stream = files.load(index)
        position = 0

        def read(length: int) -> bytes:
            nonlocal position
            position += length
            return stream[position - length : position]

        header, pairs = restore_pairs(read)
        rows = sum(1 for _ in pairs)
    except SnapshotUnusable as error:
        return {"usable": False, "why": str(error)}
    except Exception as error:  # noqa: BLE001 - any damage of this snapshot is part of the report
        return {"usable": False, "why": f"{type(error).__name__}: {error}"}
    return {
        "usable": True,
        "term": meta.term,
        "bytes": len(stream),
        "rows": rows,
        "configuration": configuration_as_data(meta.configuration),
        **msgspec.to_builtins(header),
    }


def _store(disk: SimDisk, path: str) -> dict[str, Any]:
    if not disk.exists(f"{path}/{DATABASE_NAME}"):
        return {"unreadable": "it has no database"}
    store = SqliteStore.open(disk, path, SilentProbe())
    try:
        applied, stored = store.applied_index(), store.scan(b"")
    finally:
        store.close()
    rows = dict(stored)
    return {
        "applied": applied,
        "state_hash": _state_hash(stored),
        "values": {
            key[len(USER_PREFIX) :].decode(errors="backslashreplace"): (
                {"encrypted_by_key": key_of(value)}
                if is_encrypted(key, value)
                else _readable(decode_value, value)
            )
            for key, value in stored
            if key.startswith(USER_PREFIX)
        },
        "versions": [
            _readable(_version, key, value)
            for key, value in stored
            if key.startswith(VERSION_PREFIX)
        ],
        "writers": [_readable(_writer, key, rows) for key in rows if is_registry_key(key)],
        "sessions": sum(key.startswith(SESSION_PREFIX) for key in rows),
    }


def _version(key: bytes, stored: bytes) -> dict[str, Any]:
    """Return one version of a value; None: a deletion."""
    encrypted = is_encrypted(key, stored)
    name, commit_ts, value = read_version(key, b"" if encrypted else stored)
    if encrypted:
        value = {"encrypted_by_key": key_of(stored)}
    return {"key": name, "commit_ts": commit_ts, "value": value}


def _state_hash(stored: list[tuple[bytes, bytes]]) -> str:
    """Return the hash of the state, which only the node itself can compute of encrypted values."""
    if any(is_encrypted(key, value) for key, value in stored):
        return "unknown (encrypted)"
    return f"{StateHash(stored).value():016x}"


def _writer(key: bytes, rows: dict[bytes, bytes]) -> dict[str, Any]:
    dek_id, low_bits = decode_key(key)
    row = decode_row(rows[key])
    changed = rows.get(index_key(key))
    return {
        "dek_id": dek_id,
        "node16": f"{low_bits:04x}",
        "full_node_id": f"{row.full_node_id:016x}",
        "first_seen_epoch": row.first_seen_epoch,
        "last_seen_epoch": row.last_seen_epoch,
        "changed_at": 0 if changed is None else decode_index(changed),
    }


def _sidecar(disk: SimDisk) -> dict[str, Any]:
    """Return the sidecar with a checksum in place of each wrapped key: a report is
    passed around.
    """
    report: dict[str, Any] = msgspec.to_builtins(decode_sidecar(_content(disk, SIDECAR_NAME)))
    for key in report["keys"].values():
        key["wrapped_crc32"] = f"{zlib.crc32(key.pop('wrapped').encode()):08x}"
    return report
