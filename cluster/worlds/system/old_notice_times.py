"""How long after an outage a process may exit in a run that was stored before `has_one_exit_rule`.

Only the replay of such a run needs this, since an excuse is an event of its trace.
"""

from __future__ import annotations

import time
from typing import Final

from cluster.worlds.system.node import NodeSlot

NOTICE_NS: Final = 5_000_000_000
"""This also holds after the kill of one of its processes."""
_NOTICE_IF_SERVING_NS: Final = 1_000_000_000


def is_in_time(slot: NodeSlot, back_ns: int) -> bool:
    """Return whether a process may only now notice the outage that has ended at `back_ns`."""
    notice_ns = _NOTICE_IF_SERVING_NS if slot.succeeded_ns > back_ns else NOTICE_NS
    return time.monotonic_ns() <= back_ns + notice_ns
