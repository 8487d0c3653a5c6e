"""The requests and replies between the harness and the daemon of a *mounted disk*, the FUSE file
system that simulates power losses and disk faults. They are JSON, one message a line.

What programs on the mount can send to the daemon is in `cluster.mount_protocol`.
"""

from __future__ import annotations

import msgspec

from reprise.cluster.ledger import legible
from reprise.cluster.worlds.disks.mounted.device import DeviceFault
from reprise.cluster.worlds.world import DiskCrash

END_S = 5.0
"""How long a daemon may take to end, once the harness has closed its standard input."""
MOUNT_REFUSED = "FUSE could not mount"
"""So begins the last line of a daemon that could not mount."""


class HeldOperation(msgspec.Struct, frozen=True):
    """An armed crash holds the program at this operation. The daemon prints it as a line."""

    operation: str
    path: str


class PowerLoss(msgspec.Struct, frozen=True, tag="power_loss"):
    """Lose power and get it back; see `PowerDisk.power_loss`."""

    seed: int | None = None
    in_order: bool = False


class PowerOn(msgspec.Struct, frozen=True, tag="power_on"):
    """Restore power after a crash point has cut it."""


class AddFault(msgspec.Struct, frozen=True, tag="fail"):
    """Add a device fault."""

    fault: DeviceFault


class Heal(msgspec.Struct, frozen=True, tag="heal"):
    """Remove all device faults and the size limit."""


class Limit(msgspec.Struct, frozen=True, tag="limit"):
    """Limit the total size of all files; 0: no limit."""

    room_bytes: int


class Ledger(msgspec.Struct, frozen=True, tag="ledger"):
    """Return the ledger records after number `since`, perhaps without what was written."""

    since: int = 0
    with_data: bool = True


class Arm(msgspec.Struct, frozen=True, tag="arm"):
    """Arm a crash instead of the armed one; None: disarm."""

    crash: DiskCrash | None


class Release(msgspec.Struct, frozen=True, tag="release"):
    """Let the held operation fail: its program is dead."""


class Settle(msgspec.Struct, frozen=True, tag="settle"):
    """Make everything durable that is on the disk now."""


class BeginFirstStart(msgspec.Struct, frozen=True, tag="begin_first_start"):
    """Note from now on who writes, and when; see `first_files`."""


class EndFirstStart(msgspec.Struct, frozen=True, tag="end_first_start"):
    """See `Volume.end_first_start`."""

    is_trusted: bool


class BeginRecording(msgspec.Struct, frozen=True, tag="record"):
    """Stream the files, and all later operations, into the file at `path`; ``""``: stop that."""

    path: str
    pipes: list[str]
    """The paths of those to and from a `Writeback`, if there is one."""
    files_without_data: list[str]


GOT_PAGE, HOLDS_CHANGE = b"p", b"h"
"""The news of a disk that records."""
HOLD_NS = 50_000_000
"""How long it waits for an answer. The held change may have a lock that the round needs."""


class Difference(msgspec.Struct, frozen=True, tag="difference"):
    """Note a call that Linux has refused on this disk, and would not on ext4."""

    call: str


class GetStatus(msgspec.Struct, frozen=True, tag="status"):
    """Return the state of the disk."""


DiskRequest = (
    Arm
    | Release
    | Settle
    | BeginFirstStart
    | EndFirstStart
    | PowerLoss
    | PowerOn
    | AddFault
    | Heal
    | Limit
    | Ledger
    | BeginRecording
    | Difference
    | GetStatus
)


class LostWork(msgspec.Struct, frozen=True):
    """What programs had not synced when the power was lost.

    `files` has (path, first byte, end) of each file, `names` the paths that were created, renamed
    or removed. The files `zeros` have kept a new length, with zeros in place of lost bytes.
    """

    files: list[tuple[str, int, int]] = []
    names: list[str] = []
    zeros: list[str] = []
    out_of_reach: list[str] = []
    """The files of a container that have changed beside its disk, and so have lost nothing."""
    first_files: list[str] = []
    """What the first start wrote and never synced, if this is the first power loss since."""


def lost_work(
    files: list[tuple[str, int, int]],
    names: list[tuple[str, str]],
    zeros: list[str],
    first_files: list[str],
) -> LostWork:
    """Return what `Volume.unsynced` has listed, with names that JSON can encode."""
    return LostWork(
        [(legible(path), first, end) for path, first, end in files],
        [legible(f"{folder}/{name}".lstrip("/")) for folder, name in names],
        [legible(path) for path in zeros],
        first_files=[legible(path) for path in first_files],
    )


class StatusReply(msgspec.Struct, frozen=True):
    """The state of the disk.

    `off`: a crash point has cut the power. `losses` counts power losses. `written_back` counts how
    often un-synced work exceeded the limits of `unsynced_bytes`. `newest` is the number of the
    ledger's newest record. `lost` is what the last power loss took. `errors` rises whenever a fault
    of the device fails a write or an fsync. `syncs` counts those of files that succeeded.
    `differences` are the calls that it has refused or ignored, unlike ext4.
    """

    off: bool
    losses: int
    written_back: int
    newest: int = 0
    lost: LostWork = LostWork()
    errors: int = 0
    syncs: int = 0
    differences: list[str] = []


class DiskReply(msgspec.Struct, frozen=True):
    """The result of a request.

    `error` is ``""`` if it succeeded, `value` the requested data as JSON.
    """

    error: str = ""
    value: msgspec.Raw = msgspec.Raw(b"null")
