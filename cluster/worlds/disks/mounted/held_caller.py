"""Implements the fault of a slow fsync on the FUSE disk: keeps a thread from returning from its
fsync, while other threads go on using the disk.

As long as FUSE waits for the answer to an fsync, the kernel locks the file against writes. So a
slow fsync that answered late could never overlap a write, as every real one does. Instead it is
answered at once, and ptrace stops its caller on the way out of the kernel.
"""

from __future__ import annotations

import ctypes
import queue
import threading
import time
from collections.abc import Callable

from reprise.cluster.worlds.disks.mounted.caller import is_in_fsync
from reprise.cluster.worlds.linux.dying import is_over

_SEIZE, _INTERRUPT = 0x4206, 0x4207
_CHECK_S = 0.005
_ptrace = ctypes.CDLL(None).ptrace


def hold(thread: int, delay_s: float, healed: threading.Event, end: Callable[..., None]) -> bool:
    """Hold `thread`, which waits for this disk, for `delay_s` or until the disk is `healed`.

    Before it goes on, `end` is told whether the `caller_lives`. Return False, and do nothing, if it
    cannot be held: it may not be traced, or others could learn of its sync before it returns.
    """
    if not is_in_fsync(thread):
        return False
    seized: queue.SimpleQueue[bool] = queue.SimpleQueue()

    def trace() -> None:
        # The end of this thread detaches, in every state of the caller and with its signals kept.
        held = not _ptrace(_SEIZE, thread, None, None)
        held = held and not _ptrace(_INTERRUPT, thread, None, None)
        seized.put(held)
        if held:
            until_s = time.monotonic() + delay_s
            while (left_s := until_s - time.monotonic()) > 0 and not is_over(thread):
                if healed.wait(min(left_s, _CHECK_S)):
                    break
            end(caller_lives=not is_over(thread))

    threading.Thread(target=trace, daemon=True).start()
    return seized.get()
