"""Which faults each world supports for the reference cluster, and which nemeses a scenario can
therefore use.

Extend `CAPABILITIES` when a world learns a new kind of fault; the world itself lists the same once
it runs.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from reprise.commands.campaign.run.shared_plan import expand_groups, possible_nemeses
from reprise.harness.scenario import Scenario

_PROCESSES = frozenset(
    {"kill", "power", "pause", "cut", "crash-points", "inspect", "disk-dump", "membership"}
)

ON_THIS_MACHINE = ("local", "docker")
"""Worlds whose mounted disks are on this machine."""

_EVERYWHERE = _PROCESSES | {"clock-rate", "file-faults", "realtime"}
_LINKS = {"cut-clients", "link-faults"}

CAPABILITIES: dict[str, frozenset[str]] = {
    "sim": _EVERYWHERE | _LINKS | {"disk-faults", "disk-errors"},
    "local": _EVERYWHERE | {"limit-files"},
    "docker": _EVERYWHERE | _LINKS | {"limit-files", "limits"},
    "ssh": _EVERYWHERE | _LINKS | {"limit-files", "limits"},
}
"""World -> what it supports.

A remote host may lack some of this; `commands.campaign.run.real_worlds` finds out when it reaches
the host.
"""


def supported_faults(scenario: Scenario) -> frozenset[str]:
    """Return what the world of `scenario` supports.

    Mounted disks can fail, and those on this machine can also be limited in size.
    """
    supported = CAPABILITIES[scenario.world]
    if scenario.options.get("disk") == "mounted":
        supported |= {"disk-faults"} | (
            {"limit-disk"} if scenario.world in ON_THIS_MACHINE else set()
        )
    return supported


def named_nemeses(scenario: Scenario, about: Mapping[str, Any]) -> list[str]:
    """Return the nemeses that `scenario` names; ``all`` and ``survivable`` are replaced by those
    that its world supports. Files of users are not among them: they must be named.

    `about` is the argument of the nemesis factories.
    """
    possible = possible_nemeses(supported_faults(scenario), about)
    return expand_groups(scenario.nemesis, [name for name in possible if not name.endswith(".py")])
