"""``inspect``: what it says of a stopped node's folder, and that the folder stays as it was."""

from __future__ import annotations

import fcntl
import json
import os
from pathlib import Path

import pytest
from node_lab import MS, Lab, write_out

from reprise.commands.cli import main

SIDECAR = {
    "version": 2,
    "raft_applied_index": 9,
    "storage_envelope_active": True,
    "storage_envelope_cutover_index": 8,
    "active": {"storage": 1, "raft": 2},
    "keys": {
        "1": {"purpose": "storage", "wrapped": "qrs=", "created": "2026-01-02T03:04:05Z"},
        "2": {"purpose": "raft", "wrapped": "zA==", "created": "2026-01-02T03:04:05Z"},
    },
}


def contents(folder: Path) -> dict[str, tuple[int, bytes]]:
    """Time of the last change and content of every file below `folder`; folders have no content."""
    return {
        str(at.relative_to(folder)): (
            at.stat().st_mtime_ns,
            at.read_bytes() if at.is_file() else b"",
        )
        for at in [folder, *folder.rglob("*")]
    }


@pytest.fixture
def stopped(tmp_path: Path) -> Path:
    """The data folder of a node that took a snapshot, wrote on, and was killed."""
    lab = Lab()
    lab.lead()
    lab.put("colour", ["red"], 1)
    lab.register("n1", 5)
    lab.ask("inspect.snapshot")
    for _ in range(20):
        lab.wake(MS)
    lab.put("size", 7, 2)
    lab.die()
    write_out(lab, tmp_path / "data")
    return tmp_path / "data"


def inspected(folder: Path, capsys: pytest.CaptureFixture[str]) -> dict:
    """The report of ``--json``; the folder must not change."""
    before = contents(folder)
    assert main(["inspect", str(folder), "--json"]) == 0
    assert contents(folder) == before
    return json.loads(capsys.readouterr().out)


def test_a_stopped_node_is_shown(stopped: Path, capsys) -> None:
    """Log, hard state, snapshot and rows are named by what they mean."""
    assert main(["inspect", str(stopped)]) == 0

    message = capsys.readouterr().out
    for words in (
        "n1, started with n1",
        "term 1, voted for n1, commit index 3",
        "entries 4 to 4, after the snapshot at 3",
        "4  term 1  kv put size 7 (request 2 of c)",
        "applied index 4, keys: 2, writers: 1, sessions: 1",
        "colour = ['red']",
        "writer 08b37b07b558d4c0 under key 1: epochs 5 to 5, changed by entry 3",
        "sidecar: none",
        "stale files: none",
    ):
        assert words in message


def test_nothing_is_recovered_and_nothing_is_written(stopped: Path, capsys) -> None:
    """A torn log, an interrupted replacement of the store and unfinished files are shown
    and left.
    """
    with next((stopped / "g0/wal").iterdir()).open("ab") as log:
        log.write(b"torn")
    (stopped / "g0/store").rename(stopped / "g0/store.backup")
    (stopped / "g0/snap/0000000000000009.fsm.tmp").write_bytes(b"half")
    (stopped / "keys.json.tmp").write_bytes(b"{")

    report = inspected(stopped, capsys)

    group = report["groups"]["0"]
    assert group["log"]["torn_bytes"] == 4
    assert list(group["stores"]) == ["store.backup"]
    assert group["stores"]["store.backup"]["values"] == {"colour": ["red"], "size": 7}
    assert report["stale"] == [
        "g0/snap/0000000000000009.fsm.tmp",
        "g0/store.backup/",
        "keys.json.tmp",
    ]
    assert main(["inspect", str(stopped)]) == 0
    assert "torn tail of 4 bytes" in capsys.readouterr().out


def test_a_folder_without_write_permission_can_be_read(stopped: Path, capsys) -> None:
    """A copy on a read-only medium is as good as the original."""
    for at in [*stopped.rglob("*"), stopped]:
        at.chmod(0o555 if at.is_dir() else 0o444)
    try:
        assert inspected(stopped, capsys)["groups"]["0"]["stores"]["store"]["applied"] == 4
    finally:
        for at in [stopped, *stopped.rglob("*")]:
            at.chmod(0o755)


def test_damage_is_part_of_the_report(stopped: Path, capsys) -> None:
    """One damaged part does not hide the others."""
    snapshot = stopped / "g0/snap/0000000000000003.fsm"
    snapshot.write_bytes(b"x" + snapshot.read_bytes()[1:])
    (stopped / "g0/store/db").write_bytes(b"no database" * 1000)
    (stopped / "keys.json").write_text("{}")

    report = inspected(stopped, capsys)

    group = report["groups"]["0"]
    assert "does not fit its checksum" in group["snapshots"][0]["why"]
    assert "StoreRefused" in group["stores"]["store"]["unreadable"]
    assert "SidecarMalformed" in report["sidecar"]["unreadable"]
    assert group["log"]["hard_state"] == {"term": 1, "vote": "n1", "commit": 3}
    assert main(["inspect", str(stopped)]) == 0
    assert capsys.readouterr().out.count("UNREADABLE") == 2


def test_the_sidecar_is_shown_without_its_wrapped_keys(stopped: Path, capsys) -> None:
    """Keys are named by id, purpose and checksum."""
    (stopped / "keys.json").write_text(json.dumps(SIDECAR))

    sidecar = inspected(stopped, capsys)["sidecar"]

    assert sidecar["active"] == {"storage": 1, "raft": 2}
    assert "qrs=" not in str(sidecar)
    assert sidecar["keys"]["1"]["wrapped_crc32"] != sidecar["keys"]["2"]["wrapped_crc32"]
    assert main(["inspect", str(stopped)]) == 0
    message = capsys.readouterr().out
    assert "key 1, encrypted since entry 8" in message
    assert "key 2, encrypted not yet" in message


def test_long_lists_are_cut_and_say_so(tmp_path: Path, capsys) -> None:
    """The newest entries and the first rows are shown, with how many there are."""
    lab = Lab()
    lab.lead()
    for number in range(1, 15):
        lab.put(f"k{number:02}", "v" * 200, number)
    lab.die()
    write_out(lab, tmp_path)

    assert main(["inspect", str(tmp_path)]) == 0

    message = capsys.readouterr().out
    assert "showing the newest 10 of 15" in message
    assert "showing the first 10 of 14" in message
    assert max(len(line) for line in message.splitlines()) <= 110


def refusal(folder: Path, capsys) -> str:
    """The one line with which a folder is refused."""
    assert main(["inspect", str(folder)]) == 254
    output = capsys.readouterr()
    assert output.out == ""
    assert output.err.count("\n") == 1
    return output.err


def test_a_folder_that_is_none_is_refused(stopped: Path, capsys) -> None:
    """The line says what is wrong, and names the data folder where it lies inside."""
    (stopped.parent / "other" / "g0").mkdir(parents=True)

    assert "does not exist" in refusal(stopped / "nowhere", capsys)
    assert "is a file" in refusal(stopped / "LOCK", capsys)
    assert "is not the data folder of a node\n" in refusal(stopped.parent / "other", capsys)
    assert f"did you mean {stopped}?" in refusal(stopped.parent, capsys)


def test_the_files_of_a_mounted_disk_are_named(stopped: Path, capsys) -> None:
    """After a run with disks that can lose power, the folder of the node's data is an empty mount
    point.
    """
    (stopped.parent / "disk").mkdir()
    files = stopped.rename(stopped.parent / "disk/files")
    stopped.mkdir()

    assert f"did you mean {files}?" in refusal(stopped, capsys)
    assert f"did you mean {files}?" in refusal(stopped.parent, capsys)


def test_the_folder_of_a_running_node_is_refused(stopped: Path, capsys) -> None:
    """Files that change while they are read would show a state that never was."""
    with (stopped / "LOCK").open("rb") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        assert "a node is running on" in refusal(stopped, capsys)


def test_pipes_and_links_to_a_parent_do_not_hang(stopped: Path, capsys) -> None:
    """Only regular files are read, and folders only as deep as a node makes them."""
    os.mkfifo(stopped / "g0/pipe")
    (stopped / "g0/loop").symlink_to(stopped)

    assert main(["inspect", str(stopped), "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["groups"]["0"]["log"]["torn_bytes"] == 0
