"""Read a stopped node's disk without recovering it.

Everything is opened on a copy in memory, so that reading changes nothing: a torn log tail stays
torn, an interrupted replacement of the store stays interrupted. The result is plain data;
unreadable parts are reported in it, not raised.
"""

import zlib
from collections.abc import Iterable, Iterator
from typing import Any

import msgspec

from reprise.cluster.reference.encryption.errors import SidecarError
from reprise.cluster.reference.encryption.key_state import KEYS_ROW, decode_key_state
from reprise.cluster.reference.encryption.registry_rows import REGISTRY_PREFIX
from reprise.cluster.reference.encryption.sidecar_file import read_sidecar
from reprise.cluster.reference.machine.sealed_rows import is_encrypted
from reprise.cluster.reference.machine.state_hash import StateHash
from reprise.cluster.reference.node.journal import ENTRY, RaftJournal, entry_index
from reprise.cluster.reference.node.membership import configuration_as_data
from reprise.cluster.reference.probe import SilentProbe
from reprise.cluster.reference.raft.configuration import decode_configuration, is_configuration
from reprise.cluster.reference.raft.messages import SnapshotMeta
from reprise.cluster.reference.storage.disk import Disk
from reprise.cluster.reference.storage.sim_disk import SimDisk
from reprise.cluster.reference.storage.snapshot_files import SnapshotFiles, SnapshotUnusable
from reprise.cluster.reference.storage.store_directory import StoreDirectory
from reprise.cluster.reference.storage.wal import LogDamaged
from reprise.cluster.reference.storage.wal_frames import decode_segment_header, read_frames

_UNFINISHED = (".tmp", ".spool", ".backup", ".new")


def copy_disk(disk: Disk) -> SimDisk:
    """Return a copy in memory of everything visible on `disk`, with nothing left to sync."""
    return disk_with(_files(disk, ""))


def disk_with(files: Iterable[tuple[str, bytes | None]]) -> SimDisk:
    """Return a disk in memory with `files`, all synced; a directory is ``path/`` with None."""
    copy = SimDisk()
    for path, content in files:
        directory = ""
        for name in path.split("/")[:-1]:
            directory = f"{directory}/{name}" if directory else name
            if not copy.exists(directory):
                copy.mkdir(directory)
        if content is not None:
            file = copy.open(path, create=True)
            file.write(0, content)
            file.fsync()
            file.close()
    return copy


def dump_disk(disk: Disk) -> dict[str, Any]:
    """Return the content of a stopped node's disk as plain data: the groups, and the last epoch
    that the node noted for each data key.
    """
    copy = copy_disk(disk)
    groups = [name for name in copy.list("") if name.startswith("g") and name[1:].isdigit()]
    return {
        "groups": {name[1:]: _dump_group(copy, name) for name in groups},
        "epochs": _dump_epochs(copy),
    }


def _dump_epochs(disk: SimDisk) -> dict[str, Any]:
    try:
        sidecar = read_sidecar(disk)
    except SidecarError as error:
        return {"unreadable": f"{type(error).__name__}: {error}"}
    return {text: key.local_epoch for text, key in sidecar.keys.items()} if sidecar else {}


def _dump_group(disk: SimDisk, root: str) -> dict[str, Any]:
    leftovers = [
        path for path, _ in _files(disk, root) if any(part in path for part in _UNFINISHED)
    ]
    report: dict[str, Any] = {"unfinished": leftovers}
    for part, read in (("log", _dump_log), ("snapshots", _dump_snapshots), ("store", _dump_store)):
        try:
            report[part] = read(disk, root)
        except Exception as error:  # noqa: BLE001 - any damage of this disk is part of the report
            report[part] = {"unreadable": f"{type(error).__name__}: {error}"}
    return report


def _dump_log(disk: SimDisk, root: str) -> dict[str, Any]:
    try:
        journal = RaftJournal.open(disk, f"{root}/wal", SilentProbe(), 1 << 62)
    except LogDamaged as error:
        intact = sorted({*_intact_entries(disk, f"{root}/wal")})
        return {"unreadable": f"{type(error).__name__}: {error}", "intact_entries": intact}
    found = journal.recovered
    journal.close()
    state = found.hard_state
    return {
        "term": state.term,
        "vote": state.vote,
        "commit": state.commit,
        "snapshot_index": found.snapshot.index,
        "torn_bytes": found.torn_bytes,
        "entries": [[entry.index, entry.term, zlib.crc32(entry.data)] for entry in found.entries],
        "configurations": [
            configuration_as_data(decode_configuration(entry.data, entry.index))
            for entry in found.entries
            if is_configuration(entry.data)
        ],
    }


def _intact_entries(disk: SimDisk, directory: str) -> Iterator[int]:
    """Yield the indexes of the entries in each segment, up to its first damaged frame."""
    for _, content in _files(disk, directory):
        if content and (header := decode_segment_header(content)):
            records, _ = read_frames(content, header[1])
            yield from (entry_index(payload) for kind, payload in records if kind == ENTRY)


def _dump_snapshots(disk: SimDisk, root: str) -> list[dict[str, Any]]:
    files = SnapshotFiles(disk, f"{root}/snap", SilentProbe())
    found: list[dict[str, Any]] = []
    for index in files.indexes():
        try:
            meta = msgspec.msgpack.decode(files.check(index).meta, type=SnapshotMeta)
            configuration = configuration_as_data(meta.configuration)
            found.append({"index": index, "usable": True, "configuration": configuration})
        except SnapshotUnusable as error:
            found.append({"index": index, "usable": False, "why": str(error)})
    return found


def _dump_store(disk: SimDisk, root: str) -> dict[str, Any]:
    directory = StoreDirectory(disk, f"{root}/store", SilentProbe())
    store = directory.open()
    stored = store.scan(b"")
    encrypted = any(is_encrypted(key, value) for key, value in stored)
    keys = decode_key_state(dict(stored).get(KEYS_ROW))
    report = {
        "applied": store.applied_index(),
        "rows": {
            key.hex(): value.hex() for key, value in stored if key.startswith(REGISTRY_PREFIX)
        },
        "keys": {name: getattr(keys, name) for name in keys.__struct_fields__ if name != "keys"},
        "state_hash": 0 if encrypted else StateHash(stored).value(),
    }
    store.close()
    return report


def _files(disk: Disk, path: str) -> list[tuple[str, bytes | None]]:
    """Return all files below `path` with their content; a directory is ``path/`` with None."""
    found: list[tuple[str, bytes | None]] = []
    for name in disk.list(path):
        child = f"{path}/{name}" if path else name
        try:
            file = disk.open(child)
        except OSError:
            found += [(f"{child}/", None), *_files(disk, child)]
            continue
        found.append((child, file.read(0, file.size())))
        file.close()
    return found
