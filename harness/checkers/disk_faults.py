"""Which faults in a trace have broken a disk, so that a correct node may fail."""

from reprise.cluster.old_disks import PROMISED_DISKS
from reprise.cluster.trace import Fault

_FILE_DAMAGE = frozenset(
    {"disk-flip", "disk-misdirect", "disk-stale", "disk-swap", "disk-truncate", "disk-wipe"}
)
_DISK_FAULTS = {"disk-eio", "disk-full", "disk-short", "disk-small", *PROMISED_DISKS, *_FILE_DAMAGE}
"""Faults after which a correct node may fail. A slow or healed disk is no excuse."""

ROW_CORRUPT = "reg.row_corrupt"
"""The injected failure that leaves a corrupt row in the store until the store is rebuilt."""

DISK_HEALED = "disk-heal"
"""The action that heals a disk."""


def is_disk_fault(event: Fault) -> bool:
    """Return whether `event` broke a disk so that its node may fail."""
    return event.action in _DISK_FAULTS


def is_file_damage(event: Fault) -> bool:
    """Return whether `event` damaged files of a disk. Healing the disk does not restore them."""
    return event.action in _FILE_DAMAGE
