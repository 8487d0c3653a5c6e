"""`RunSettings` are the timeouts and options of one run that the nemeses need.

A nemesis gets only the world, the object that runs the nodes, so the world carries them. An
*episode* is a short script of faults and waits, and a *calm* is a wait with all faults undone.
"""

import msgspec

from reprise.cluster.worlds.world import World


class RunSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The settings. A world gets them when the load begins: some depend on the first start."""

    is_drawn: bool = False
    """Whether a search has drawn the faults, so that they need not all fire."""
    standstill_ns: int = 0
    """How long acknowledged work may stand still before the run is stuck."""
    recovery_ns: int = 0
    """How long clients may be refused after an episode has undone its faults; 0: for any time."""
    workers: tuple[str, ...] = ()
    """The nodes without a port. Their clients talk to other nodes, so they refuse nobody."""
    has_jobs: bool = False
    """Whether the workload ``jobs`` runs, whose effects must go on within `recovery_ns` too."""
    replicas: tuple[tuple[str, ...], ...] = ()
    """The nodes of each store whose client has `local_state`."""
    agree_ns: int = 0
    """How long they may take to agree while writes are held."""
    members_agree_ns: int = 0
    """How long the nodes' lists of members may be wrong; 0: the client has no `members`."""
    with_one_log: frozenset[str] = frozenset()
    """The nodes of which the system promises that they apply all writes in one order."""
    compares_at_calm: bool = False
    """Whether each calm compares them: no other faults than episodes may be in force."""
    may_write_keys: bool = False
    """Whether the load writes keys with the client's `write`, so that one more does no harm."""
    lasting_exits: tuple[str, ...] = ()
    messages_tried: dict[str, tuple[str, ...]] = {}
    """`harness.scenario.Drawn` explains `lasting_exits` and `messages_tried`."""


def settings_of(world: World) -> RunSettings:
    """Return the settings of `world`. The reference cluster has the defaults."""
    return getattr(world, "settings", RunSettings())
