"""The words for a node that starts on an older copy of its disk."""

from typing import Final

MUST_REFUSE, MUST_CATCH_UP = "refuse", "catch up"
"""The values of `System.on_old_disk`."""
OLD_DISK: Final = "disk-old"
"""The action in the trace, if the system has one of these. Otherwise such a disk is damaged."""
