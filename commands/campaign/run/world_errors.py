"""Turn the exceptions of a world (the hosts, network and disks of the nodes) into the errors that
commands report: `UserMistake` with a remedy if this machine lacks something, and `RunFailed` if the
world broke.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from reprise.cluster.command_name import IN_CONTROL_CONTAINER
from reprise.cluster.systems.missing_library import installing_here
from reprise.cluster.systems.refused_commands import CommandRefused
from reprise.cluster.worlds.errors import (
    DaemonKilled,
    HostUnfit,
    WorldFailed,
    WorldMissing,
    WorldUnavailable,
)
from reprise.cluster.worlds.platforms import CONTROL_INSTEAD
from reprise.harness.errors import RunFailed, UserMistake

BEFORE_REMEDY = "; try: "


class UnsupportedByWorld(UserMistake):
    """The scenario needs something that its world does not support."""


class WorldRefused(UserMistake):
    """This machine cannot run one world; `refusals` looks for another."""


class DiskLost(RunFailed):
    """The machine has killed the daemon of a disk. Another try of the run may work."""


def remedies_for(missing: WorldMissing) -> str:
    """Return what the user can try, or ``""``."""
    remedies = [installing_here(missing.remedy)] if missing.remedy else []
    if isinstance(missing, HostUnfit) and not IN_CONTROL_CONTAINER:
        remedies.append(CONTROL_INSTEAD)
    return ", or ".join(remedies)


@contextmanager
def world_errors(prefix: str = "") -> Iterator[None]:
    """Raise UserMistake with `prefix` and the remedy for WorldMissing, and RunFailed for
    WorldFailed.
    """
    try:
        yield
    except WorldMissing as missing:
        remedies = remedies_for(missing)
        remedy = f"{BEFORE_REMEDY}{remedies}" if remedies else ""
        mistake = WorldRefused if isinstance(missing, WorldUnavailable) else UserMistake
        raise mistake(f"{prefix}{missing}{remedy}") from None
    except CommandRefused as refusal:
        raise UserMistake(str(refusal)) from None
    except DaemonKilled as failure:
        raise DiskLost(str(failure)) from failure
    except WorldFailed as failure:
        raise RunFailed(str(failure)) from failure
