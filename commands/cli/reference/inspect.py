"""``reprise inspect``: show the disk of a stopped node."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import click

from reprise.commands.cli.help_page import Command
from reprise.harness.errors import UserMistake

LINES_MAX: Final = 10
"""Lines shown of each list; ``--json`` has them all."""

TEXT_MAX: Final = 100


@click.command(name="inspect", cls=Command, example="inspect store/latest/nodes/n1/data")
@click.argument("data_dir", type=click.Path(path_type=Path))
@click.option("--json", "as_json", is_flag=True, help="Print everything as one line of JSON.")
def command(data_dir: Path, as_json: bool) -> int:
    """Show what the stopped node with the data folder DATA_DIR has on its disk.

    Log, hard state, snapshots, rows, sidecar and stale files are read as they are: nothing is
    recovered and nothing is written.
    """
    from reprise.cluster.reference.node.data_folder import FolderRefused, read_data_folder
    from reprise.cluster.reference.node.inspection import inspect_disk
    from reprise.commands.cli.output import print_json

    try:
        disk = read_data_folder(data_dir)
    except FolderRefused as refusal:
        raise UserMistake(str(refusal)) from None
    report = inspect_disk(disk)
    if as_json:
        print_json(report)
    else:
        click.echo("\n".join(_lines(report)))
    return 0


def _lines(report: Mapping[str, Any]) -> Iterator[str]:
    for number, group in report["groups"].items():
        yield f"group {number}"
        yield from _peers(group["peers"])
        yield from _log(group["log"])
        yield from _skipped(group["skipped"])
        yield from _snapshots(group["snapshots"])
        for name, store in group["stores"].items():
            yield from _store(name, store)
        if not group["stores"]:
            yield _line("store", "none")
    yield from _sidecar(report["sidecar"])
    yield f"stale files: {', '.join(report['stale']) or 'none'}"


def _line(name: str, text: str) -> str:
    return f"  {name:<13} {text}"


def _is_unreadable(part: Any) -> bool:
    return isinstance(part, dict) and "unreadable" in part


def _some(lines: Sequence[str], *, newest: bool = False) -> Iterator[str]:
    """Yield the first or the newest `LINES_MAX` lines, and how many there are."""
    shown = lines[-LINES_MAX:] if newest else lines[:LINES_MAX]
    for line in shown:
        yield "    " + (line if len(line) <= TEXT_MAX else f"{line[: TEXT_MAX - 3]}...")
    if len(shown) < len(lines):
        which = "newest" if newest else "first"
        yield f"    (showing the {which} {len(shown)} of {len(lines)}; --json has all)"


def _peers(peers: Mapping[str, Any] | None) -> Iterator[str]:
    if peers is None or _is_unreadable(peers):
        yield _line(
            "node", "no peers.json" if peers is None else f"UNREADABLE: {peers['unreadable']}"
        )
        return
    yield _line(
        "node", f"{peers['node']}, started with {', '.join(peers['voters']) or 'no voters'}"
    )
    if peers["configuration"]:
        yield _line("members", _members(peers["configuration"]))


def _members(configuration: Mapping[str, Any]) -> str:
    roles = [
        f"{role} {', '.join(configuration[role])}"
        for role in ("voters", "outgoing", "learners")
        if configuration[role]
    ]
    since = f"since entry {configuration['index']}" if configuration["index"] else "since the start"
    return f"{'; '.join(roles)} ({since})"


def _log(log: Mapping[str, Any] | None) -> Iterator[str]:
    if log is None or _is_unreadable(log):
        yield _line("log", "none" if log is None else f"UNREADABLE: {log['unreadable']}")
        return
    state, entries = log["hard_state"], log["entries"]
    vote = f"voted for {state['vote']}" if state["vote"] else "no vote"
    yield _line("hard state", f"term {state['term']}, {vote}, commit index {state['commit']}")
    held = f"entries {entries[0]['index']} to {entries[-1]['index']}" if entries else "no entries"
    after = f", after the snapshot at {log['snapshot_index']}" if log["snapshot_index"] else ""
    torn = f", torn tail of {log['torn_bytes']} bytes" if log["torn_bytes"] else ""
    yield _line("log", held + after + torn)
    yield from _some(
        [
            f"{entry['index']:>6}  term {entry['term']}  {entry['kind']} {entry['text']}".rstrip()
            for entry in entries
        ],
        newest=True,
    )


def _skipped(entries: Any) -> Iterator[str]:
    """Yield the entries that `reprise repair skip-entry` has named, if there are any."""
    if _is_unreadable(entries):
        yield _line("skipped", f"UNREADABLE: {entries['unreadable']}")
    elif entries:
        yield _line("skipped", f"{len(entries)} log entries")
        yield from _some([f"{entry['index']:>6}  {entry['reason']}" for entry in entries])


def _snapshots(snapshots: Any) -> Iterator[str]:
    if _is_unreadable(snapshots):
        yield _line("snapshots", f"UNREADABLE: {snapshots['unreadable']}")
        return
    yield _line("snapshots", str(len(snapshots) or "none"))
    yield from _some(
        [
            f"{snapshot['index']:>6}  term {snapshot['term']}, "
            f"{snapshot['rows']} rows, {snapshot['bytes']} bytes"
            if snapshot["usable"]
            else f"{snapshot['index']:>6}  UNUSABLE: {snapshot['why']}"
            for snapshot in snapshots
        ],
        newest=True,
    )


def _store(name: str, store: Mapping[str, Any]) -> Iterator[str]:
    if _is_unreadable(store):
        yield _line(name, f"UNREADABLE: {store['unreadable']}")
        return
    values, writers = store["values"], store["writers"]
    yield _line(
        name,
        f"applied index {store['applied']}, keys: {len(values)}, writers: {len(writers)}, "
        f"sessions: {store['sessions']}, state hash {store['state_hash']}",
    )
    yield from _some([f"{key} = {value!r}" for key, value in values.items()])
    yield from _some([_version(version) for version in store["versions"]])
    yield from _some([_writer(writer) for writer in writers])


def _version(version: Mapping[str, Any]) -> str:
    if _is_unreadable(version):
        return f"version UNREADABLE: {version['unreadable']}"
    value = version["value"]
    text = "deleted" if value is None else f"= {value!r}"
    return f"{version['key']} at {version['commit_ts']} {text}"


def _writer(writer: Mapping[str, Any]) -> str:
    if _is_unreadable(writer):
        return f"writer UNREADABLE: {writer['unreadable']}"
    changed = f", changed by entry {writer['changed_at']}" if writer["changed_at"] else ""
    return (
        f"writer {writer['full_node_id']} under key {writer['dek_id']}: "
        f"epochs {writer['first_seen_epoch']} to {writer['last_seen_epoch']}{changed}"
    )


def _sidecar(sidecar: Mapping[str, Any] | None) -> Iterator[str]:
    if sidecar is None or _is_unreadable(sidecar):
        yield f"sidecar: {'none' if sidecar is None else 'UNREADABLE: ' + sidecar['unreadable']}"
        return
    active = sidecar["active"]
    storage = f"since entry {sidecar['storage_envelope_cutover_index']}"
    raft = sidecar["raft_envelope_cutover_index"]
    yield f"sidecar: version {sidecar['version']}, applied index {sidecar['raft_applied_index']}"
    yield _line(
        "storage",
        f"key {active['storage'] or 'none'}, encrypted "
        + (storage if sidecar["storage_envelope_active"] else "not yet"),
    )
    yield _line(
        "raft",
        f"key {active['raft'] or 'none'}, encrypted "
        + (f"after entry {raft}" if raft else "not yet"),
    )
    yield from _some(
        [
            f"key {number}: {key['purpose']}, created {key['created']}, epoch {key['local_epoch']}"
            for number, key in sidecar["keys"].items()
        ]
    )
