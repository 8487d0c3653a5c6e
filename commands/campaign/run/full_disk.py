"""Tell a full disk from the errors that it causes, and wait until it has free space again.

Another program may fill the disk of the store for a moment. That must neither end a long search,
nor be blamed on the program under test or its client.
"""

from __future__ import annotations

import errno
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

from reprise.commands.campaign.run.interrupts import interruptible
from reprise.commands.campaign.run.store_check import write_probe
from reprise.harness.errors import RunFailed

SPACE_WAIT_S = 10.0
"""A disk that is full for longer needs a person, who should hear of it soon."""
TRIES_MAX: Final = 3
"""The work itself may fill the disk, each time that it is tried."""
_POLL_S: Final = 0.25
_NO_SPACE: Final = (errno.ENOSPC, errno.EDQUOT)
_full_since_s: dict[Path, float] = {}
"""By store. The writes that follow one which has waited in vain do not each wait again."""


class DiskFull(RunFailed):
    """The disk of a store has stayed full."""


def disk_full(store: Path) -> DiskFull:
    """Return the error for `store`."""
    return DiskFull(f"the disk is full; free some space for {store}, and run the command again")


def has_free_space(store: Path) -> bool:
    """Return whether a small file can be written to `store`, as far as space decides that."""
    try:
        write_probe(store)
    except OSError as error:
        return error.errno not in _NO_SPACE
    return True


def is_from_full_disk(error: BaseException) -> bool:
    """Return whether a write to a full disk has raised `error`, or one that has led to it."""
    link: BaseException | None = error
    while link is not None:
        if isinstance(link, DiskFull) or (isinstance(link, OSError) and link.errno in _NO_SPACE):
            return True
        link = link.__context__
    return False


def wait_for_free_space(store: Path) -> None:
    """Return when `store` has free space. Raises DiskFull after `SPACE_WAIT_S` without any."""
    since_s = _full_since_s.setdefault(store, time.monotonic())
    while not has_free_space(store):
        if time.monotonic() >= since_s + SPACE_WAIT_S:
            raise disk_full(store)
        with interruptible():
            time.sleep(_POLL_S)
    del _full_since_s[store]


def despite_full_disk(store: Path, work: Callable[[], object]) -> None:
    """Do `work`, and again if the disk was full for a moment. Raises DiskFull."""
    for _ in range(TRIES_MAX):
        try:
            work()
        except Exception as error:
            if not is_from_full_disk(error):
                raise
        else:
            return
        wait_for_free_space(store)
    raise disk_full(store)
