"""Constants for two faults: a node restarts on an older copy of its disk, or on an empty one. A
system declares whether such a node must refuse to start, or must catch up.
"""

from typing import Final

MUST_REFUSE, MUST_CATCH_UP = "refuse", "catch up"
"""The values of `System.on_old_disk` and `System.on_wiped_disk`."""
OLD_DISK, WIPED_DISK = "disk-old", "disk-empty"
"""The actions in the trace, if the system has one of these. Otherwise such a disk is damaged."""
PROMISED_DISKS: Final = (OLD_DISK, WIPED_DISK)
