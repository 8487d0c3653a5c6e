"""The sidecar: its bytes, what is refused, and its replacement through crashes."""

import errno
import json
from datetime import UTC, datetime, timedelta

import pytest
from crashing_disk import CrashingDisk

from reprise.cluster.reference.encryption import errors
from reprise.cluster.reference.encryption.sidecar import (
    ActiveKeys,
    Sidecar,
    SidecarKey,
    decode_sidecar,
    encode_sidecar,
    utc_text,
)
from reprise.cluster.reference.encryption.sidecar_file import read_sidecar, write_sidecar
from reprise.cluster.reference.probe import SimulatedCrash
from reprise.cluster.reference.storage.real_disk import RealDisk
from reprise.cluster.reference.storage.sim_disk import SimDisk

CREATED = "2026-01-02T03:04:05Z"
SIDECAR = Sidecar(
    raft_applied_index=2**64 - 1,
    storage_envelope_active=True,
    storage_envelope_cutover_index=8,
    active=ActiveKeys(storage=10, raft=2),
    keys={
        "2": SidecarKey("raft", b"\xcc", CREATED),
        "10": SidecarKey("storage", b"\xaa\xbb", CREATED, 4),
    },
)
TEXT = """{
  "version": 2,
  "raft_applied_index": 18446744073709551615,
  "storage_envelope_active": true,
  "storage_envelope_cutover_index": 8,
  "raft_envelope_cutover_index": 0,
  "active": {
    "storage": 10,
    "raft": 2
  },
  "keys": {
    "10": {
      "purpose": "storage",
      "wrapped": "qrs=",
      "created": "2026-01-02T03:04:05Z",
      "local_epoch": 4
    },
    "2": {
      "purpose": "raft",
      "wrapped": "zA==",
      "created": "2026-01-02T03:04:05Z",
      "local_epoch": 0
    }
  }
}"""


def changed(**fields):
    """The file with other top-level fields."""
    return json.dumps({**json.loads(TEXT), **fields}).encode()


def key(**fields):
    """A key as it stands in the file."""
    return {"purpose": "raft", "wrapped": "zA==", "created": CREATED, "local_epoch": 0, **fields}


def test_the_file_has_the_specified_form():
    """Fields in order, two spaces, ids sorted as text, no newline at the end; and it comes back."""
    assert encode_sidecar(SIDECAR).decode() == TEXT
    assert decode_sidecar(TEXT.encode()) == SIDECAR


def test_version_1_is_read_and_written_as_2():
    """An upgrade needs no other step."""
    old = decode_sidecar(changed(version=1))

    assert old.version == 1
    assert encode_sidecar(old).decode() == TEXT


@pytest.mark.parametrize(
    ("content", "error"),
    [
        (b"", errors.SidecarMalformed),
        (b"{}", errors.SidecarMalformed),
        (TEXT.encode()[:-2], errors.SidecarMalformed),
        (changed(raft_applied_index=-1), errors.SidecarMalformed),
        (changed(raft_applied_index=2**64), errors.SidecarMalformed),
        (changed(version=0), errors.SidecarVersionError),
        (changed(version=3, keys=7), errors.SidecarVersionError),
        (changed(keys={"x": key()}), errors.SidecarKeyIdFormat),
        (changed(keys={"02": key()}), errors.SidecarKeyIdFormat),
        (changed(keys={"4294967296": key()}), errors.SidecarKeyIdFormat),
        (changed(keys={"0": key()}), errors.SidecarReservedKeyId),
        (changed(keys={"2": key(purpose="both")}), errors.SidecarPurposeError),
        (changed(keys={"2": key(created="yesterday")}), errors.SidecarMalformed),
        (changed(keys={"2": key(local_epoch=65536)}), errors.SidecarMalformed),
        (changed(keys={"2": key()}), errors.SidecarActiveKeyMissing),
        (changed(keys={"2": key(), "10": key()}), errors.SidecarActivePurposeMismatch),
    ],
)
def test_what_is_no_valid_sidecar_is_refused(content, error):
    """Each mistake has an error of its own."""
    with pytest.raises(errors.SidecarError) as caught:
        decode_sidecar(content)

    assert type(caught.value) is error


def test_an_invalid_sidecar_is_not_written():
    """The file of before stays."""
    disk = SimDisk()
    write_sidecar(disk, SIDECAR)

    with pytest.raises(errors.SidecarActiveKeyMissing):
        write_sidecar(disk, Sidecar(active=ActiveKeys(storage=1)))

    assert read_sidecar(disk) == SIDECAR


def test_a_power_loss_at_any_step_leaves_the_old_or_the_new_file():
    """The replacement is atomic, durable on return, and an unfinished file never hinders
    the next.
    """
    outcomes = []
    for step in range(20):
        disk = CrashingDisk(lambda bound, step=step: step if bound == 100 else 2, 100)
        disk.calm = True
        write_sidecar(disk, Sidecar())
        disk.calm = False
        try:
            write_sidecar(disk, SIDECAR)
        except SimulatedCrash:
            outcomes.append("crash")
        else:
            outcomes.append("done")
            disk.power_loss(None)
        disk.calm = True

        found = read_sidecar(disk)

        assert found == SIDECAR if outcomes[-1] == "done" else found in (Sidecar(), SIDECAR)
        write_sidecar(disk, SIDECAR)
        assert disk.list("") == ["keys.json"]
    assert outcomes.index("done") >= 6
    assert outcomes[-1] == "done"


def test_a_failed_write_removes_its_file():
    """The old content stays, and nothing else."""
    disk = SimDisk()
    write_sidecar(disk, Sidecar())
    disk.faults.fail_fsync("keys.json.tmp")

    with pytest.raises(OSError):
        write_sidecar(disk, SIDECAR)

    assert disk.list("") == ["keys.json"]
    assert read_sidecar(disk) == Sidecar()


def test_a_folder_that_cannot_be_synced_is_reported():
    """The new content is visible, although the call failed."""

    class Unsyncable(SimDisk):
        def fsync_dir(self, path):
            raise OSError(errno.EINVAL, "no fsync of folders here", path)

    disk = Unsyncable()

    with pytest.raises(errors.UnsupportedFilesystem):
        write_sidecar(disk, SIDECAR)

    assert read_sidecar(disk) == SIDECAR


def test_only_the_owner_can_read_the_file(tmp_path):
    """Also if an unfinished file that others could read was left."""
    (tmp_path / "keys.json.tmp").write_text("left")

    write_sidecar(RealDisk(tmp_path), SIDECAR)

    assert (tmp_path / "keys.json").stat().st_mode & 0o777 == 0o600
    assert read_sidecar(SimDisk()) is None


@pytest.mark.slow
def test_the_time_of_a_key_is_that_of_the_calendar():
    """Every 17th day of 800 years, leap days included."""
    start = datetime(1970, 1, 1, 23, 59, 58, tzinfo=UTC)
    for days in range(0, 300_000, 17):
        moment = start + timedelta(days=days)
        expected = moment.strftime("%Y-%m-%dT%H:%M:%SZ")
        assert utc_text(int(moment.timestamp()) * 10**9 + 5) == expected
