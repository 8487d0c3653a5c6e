"""Lists the kinds of fault that a world (``sim``, ``local``, ``docker`` or ``ssh``) can inject into
a system under test. A scenario that needs another is refused before anything starts.
"""

import platform
from collections.abc import Collection

_ABILITIES = {
    "clean-stop",
    "cut-clients",
    "disk-crashes",
    "disk-faults",
    "disk-ledger",
    "file-faults",
    "first-power",
    "held-connections",
    "hold-writes",
    "kill",
    "limit-disk",
    "limit-files",
    "limits",
    "logs",
    "old-disks",
    "pause",
    "power",
    "process-kills",
    "wipes",
}
_LACKING = {
    "ssh": frozenset(
        {
            "backups",
            "disk-ledger",
            "file-faults",
            "member-hooks",
            "new-members",
            "old-disks",
            "process-kills",
            "restores-to-new-nodes",
            "wipes",
        }
    )
}
"""World -> what it cannot do."""


def abilities(
    nodes: int,
    versions: int = 0,
    world: str = "local",
    *,
    hooks: bool = False,
    backups: bool = False,
    further: Collection[str] = (),
) -> frozenset[str]:
    """Return what the world `world` can do to a program with so many `versions`.

    Links need two `nodes`, or `further` ones of another service; a minority needs three `nodes`.
    Wall clocks can be set wrong on x86-64 only. Members change if the system has `hooks` for that,
    and it may have others for `backups`.
    """
    upgrades = {"versions"} if versions > 1 else set()
    links = {"cut", "link-faults"} if nodes > 1 or further else set()
    clocks = {"realtime"} if platform.machine() == "x86_64" else set()
    able = _ABILITIES | links | clocks | upgrades | ({"minority"} if nodes > 2 else set())
    able |= {"member-hooks"} if hooks and nodes > 2 else set()
    able |= {"backups"} if backups else set()
    able |= {"new-members"} if "member-hooks" in able else set()
    able |= {"restores-to-new-nodes"} if backups else set()
    able |= {"clock-rate", "moments"} if world == "sim" else set()
    able |= {"message-crashes"} if world in ("sim", "local") else set()
    return frozenset(able - _LACKING.get(world, frozenset()))
