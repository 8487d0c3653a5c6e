"""Profiles: the kinds of trouble that a search draws from, one for each seed.

The usual faults of a workload reach most bugs, but some need a rare conjunction: a forgotten vote
shows only if nodes die as often as they campaign, a stale read only at an old leader that notices
late that it was replaced. A profile makes one such conjunction frequent. It says nothing about a
particular bug, and the cluster must survive all of them. Settings that the user chose stay.

Most runs are short: trouble that is frequent shows soon, and two short runs draw twice.
"""

from __future__ import annotations

from collections.abc import Callable
from collections.abc import Set as AbstractSet
from typing import Any, Final

import msgspec

from cluster.reference.node.crash_points import VERSION_POINTS
from cluster.worlds.tape import Stream
from commands.campaign.run.plan import EXACT
from harness.scenario import PROFILE, SURVIVABLE, After, At, FaultEntry, Scenario
from workloads.catalogue import WORKLOADS

__all__ = ["KEY_PROFILES", "PROFILES", "VERSION_PROFILES", "draw_profile"]

TWO_GROUPS_EVERY: Final = 5
"""One in so many runs of `_ON_TWO_GROUPS` has two Raft groups, which share data keys and halts of their
node. Those have no encrypted log.
"""
_ON_TWO_GROUPS: Final = ("lifecycle", "registry")

POISONED_EVERY: Final = 10
"""One in so many life cycles ends with an entry that must halt every replica."""

Changes = dict[str, Any]
"""Fields of a scenario; `options` are added to its own."""

SHORT_S: Final = 3.0
"""Length of the load in most runs."""
RESTORE_POINTS: Final = (
    "inst.before_restore",
    "inst.temp_store_filled",
    "inst.live_renamed_to_backup",
    "inst.temp_renamed_to_live",
)
"""Crash points of a node that replaces its store."""
CALM_S: Final = 0.7
"""How long before the end of the load the faults of a profile stop, so that something is
acknowledged however hard they were.
"""


def _usual(draw: Stream) -> Changes:
    """The usual faults of the workload, now and then for longer."""
    return {"time_limit_s": (SHORT_S, SHORT_S, 2 * SHORT_S)[draw.below(3)], "options": {}}


def _elections(draw: Stream) -> Changes:
    """Nodes die about as often as they campaign, and messages arrive late, twice or never."""
    return {
        "nodes": (3, 5)[draw.below(2)],
        "nemesis": (["kill"], ["restart-loop"], ["restart-loop"])[draw.below(3)],
        "options": {
            "election_timeout_ms": 80,
            "heartbeat_ms": 20,
            "delay_min_ms": 5,
            "delay_max_ms": 60,
            "loss_percent": 5,
            "duplication_percent": 50,
            "interval_s": 0.05,
            "calm_s": CALM_S,
        },
    }


def _votes(draw: Stream) -> Changes:
    """All nodes lose power at log writes that are torn or not synced yet, mostly those of votes."""
    faults = []
    for round_number in range(8):
        at_s = 0.3 + 0.25 * round_number
        order = {
            "point": ("wal.after_write_before_fsync", "wal.torn_tail")[draw.below(2)],
            "action": "power",
            "nth": 1 + draw.below(3),
        }
        faults.append(_at(at_s, "arm", ["n1", "n2", "n3"], **order))
        faults += [_at(at_s + later_s, "start") for later_s in (0.1, 0.175, 0.245)]
    return {
        "nodes": 3,
        "rate": 40.0,
        "faults": [*faults, _at(2.3, "disarm"), _at(2.3, "start")],
        "options": {"election_timeout_ms": 100, "heartbeat_ms": 40, "loss_percent": 10},
    }


def _old_leader(draw: Stream) -> Changes:
    """A leader that clients still reach is cut off, and its clock is slow: another one leads before
    it notices. There are many clients, because each that writes at the old leader has to wait.
    """
    everybody = ["n1", "n2", "n3"]
    faults = []
    for round_number in range(3):
        at_s = 0.5 + 0.8 * round_number + 0.05 * draw.below(3)
        faults += [
            _at(at_s, "skew", everybody, drift_ppm=500_000),
            _at(at_s, "skew", ["leader"], drift_ppm=-500_000),
            _at(at_s + 0.02, "partition", ["leader"]),
            _at(at_s + 0.6, "heal"),
            _at(at_s + 0.6, "skew", everybody, drift_ppm=0),
        ]
    return {
        "nodes": 3,
        "concurrency": 30,
        "rate": 100.0,
        "faults": faults,
        "options": {"election_timeout_ms": 300, "heartbeat_ms": 60},
    }


def _overwritten(draw: Stream) -> Changes:
    """Leaders change while entries of earlier terms are on some nodes only."""
    return {
        "rate": 40.0,
        "nemesis": ["kill", "partition"],
        "options": {
            "election_timeout_ms": 100,
            "heartbeat_ms": 40,
            "loss_percent": (5, 10)[draw.below(2)],
            "interval_s": 0.1,
            "calm_s": CALM_S,
        },
    }


def _snapshots(draw: Stream) -> Changes:
    """Nodes crash around snapshots, which are frequent and leave no log."""
    return {
        "rate": 40.0,
        "nemesis": (["crash-replay", "snapshot"], ["power", "snapshot"], ["kill", "partition"])[
            draw.below(3)
        ],
        "options": {
            "interval_s": 0.1,
            "snapshot_threshold": 8,
            "log_entries_kept": 0,
            "calm_s": CALM_S,
        },
    }


def _busy(draw: Stream) -> Changes:
    """Many clients write while snapshots are taken, so that the two interleave."""
    return {
        "nodes": 3,
        "concurrency": 20,
        "rate": 300.0,
        "time_limit_s": SHORT_S / 2,
        "nemesis": (["kill"], ["pause"], ["crash-replay"])[draw.below(3)],
        "options": {"interval_s": 0.3, "snapshot_threshold": 8, "calm_s": CALM_S / 2},
    }


def _membership(draw: Stream) -> Changes:
    """The membership changes all the time, while messages are lost or take long."""
    bad_links = ({"loss_percent": 20}, {"loss_percent": 0, "delay_min_ms": 1, "delay_max_ms": 60})
    return {
        "nodes": (3, 5)[draw.below(2)],
        "rate": 40.0,
        "nemesis": ["membership"],
        "options": {"interval_s": 0.1, "calm_s": CALM_S, **bad_links[draw.below(2)]},
    }


def _one_node(draw: Stream) -> Changes:
    """A cluster of one loses its power; nobody else has its entries."""
    return {
        "nodes": 1,
        "rate": 40.0,
        "nemesis": (["power"], ["power", "kill"])[draw.below(2)],
        "options": {
            "election_timeout_ms": 60,
            "heartbeat_ms": 20,
            "interval_s": 0.3,
            "calm_s": CALM_S,
        },
    }


def _disks(draw: Stream) -> Changes:
    """One disk after the other fails, runs full, becomes slow or returns too little."""
    return {
        "rate": 40.0,
        "nemesis": (["disk"], ["disk", "short-reads"])[draw.below(2)],
        "options": {"interval_s": 0.2, "calm_s": CALM_S},
    }


def _damage(draw: Stream, path: str = "g0/wal") -> Changes:
    """A node whose log is damaged starts beside one that is behind, and the third is down.

    The end of the log stays whole: damage there cannot be told from a write that a crash tore.
    """
    behind, damaged, whole = (("n1", "n2", "n3"), ("n2", "n3", "n1"))[draw.below(2)]
    damage = {"path": path, "count": 1, "seed": draw.below(1000), "spared_bytes": 512}
    return {
        "nodes": 3,
        "rate": 40.0,
        "time_limit_s": 4.0,
        "options": {"snapshot_threshold": 64, "log_entries_kept": 8},
        "faults": [
            _at(1.0, "kill", [behind]),
            _at(2.0, "kill", [damaged]),
            _at(2.1, "bitflip", [damaged], **damage),
            _at(2.2, "kill", [whole]),
            _at(2.3, "start", [behind, damaged]),
            _at(3.0, "start", [whole]),
        ],
    }


def _damage_beside(draw: Stream) -> Changes:
    """As `_damage`, but only the second Raft group of the node has a damaged log."""
    return {**_damage(draw, "g1/wal"), "groups": 2}


def _everything(draw: Stream) -> Changes:
    """All faults that a cluster must survive; the plan takes some of them."""
    rate = (20.0, 40.0)[draw.below(2)]
    return {"rate": rate, "nemesis": [SURVIVABLE], "options": {"calm_s": CALM_S}}


def _replays(draw: Stream) -> Changes:
    """Clients mostly read, so the durable applied index stays behind, and nodes that restart replay
    all changes of data keys since the last write.
    """
    return {
        "nodes": 3,
        "rate": 60.0,
        "time_limit_s": 4.0,
        "nemesis": (["kill"], ["power"])[draw.below(2)],
        "options": {
            "durability": "data",
            "snapshot_threshold": 1000,
            "read_percent": (98, 100)[draw.below(2)],
            "cas_percent": 0,
            "step_ms": 100,
            "interval_s": 0.7,
            "calm_s": CALM_S,
        },
    }


def _restores(draw: Stream) -> Changes:
    """Nodes build their store from an older snapshot at every start, and die while they do."""
    faults = []
    for round_number in range(7):
        at_s = 0.8 + 0.5 * round_number + 0.05 * draw.below(4)
        order = {
            "point": RESTORE_POINTS[draw.below(len(RESTORE_POINTS))],
            "action": ("kill", "power")[draw.below(2)],
        }
        faults += [
            _at(at_s, "kill", [("leader", "leader", "follower")[draw.below(3)]]),
            _at(at_s + 0.05, "arm", ["down"], **order),
            _at(at_s + 0.1, "start"),
            _at(at_s + 0.2, "start"),
        ]
    return {
        "nodes": 3,
        "time_limit_s": 5.0,
        "faults": faults,
        "options": {
            "durability": "snapshot",
            "snapshot_threshold": (64, 1000)[draw.below(2)],
            "step_ms": (100, 250)[draw.below(2)],
            "early_rotations": draw.below(3),
        },
    }


def _old_copies(draw: Stream) -> Changes:
    """An old copy of the file with a node's data keys comes back after a later start.

    The node refuses to start then, so it comes after the last cutover, which needs every member.
    """
    node, path = ("n1", "n2", "n3")[draw.below(3)], "keys.json"
    first_s = 0.1 + 0.1 * draw.below(3)
    second_s = 0.2 + 0.1 * draw.below(3)

    def after(cutover: str, delay_s: float, f: str, **value: Any) -> FaultEntry:
        when = After(f=f"enable-{cutover}", delay_s=round(delay_s, 3))
        return FaultEntry(f=f, targets=[node], value=value, when=when)

    return {
        "nodes": 3,
        "rate": 40.0,
        "time_limit_s": 6.0,
        "faults": [
            after("storage", first_s, "kill"),
            after("storage", first_s + 0.05, "keep", path=path),
            after("storage", first_s + 0.1, "start"),
            after("raft", second_s, "kill"),
            after("raft", second_s + 0.05, "stale", path=path),
            after("raft", second_s + 0.1, "start"),
        ],
        "options": {"step_ms": (600, 800)[draw.below(2)], "early_rotations": 0, "rotations": 0},
    }


def _key_changes(draw: Stream) -> Changes:
    """The leader dies while it applies a change of data keys, and many clients write."""
    faults = []
    for before, path in (("bootstrap", "cutover_storage"), ("enable-storage", "cutover_raft")):
        point = f"{path}.{('validated', 'row', 'done')[draw.below(3)]}"
        order = {"point": point, "action": ("kill", "power")[draw.below(2)]}
        arm = FaultEntry(f="arm", targets=["leader"], value=order, when=After(f=before))
        faults += [arm, FaultEntry(f="start", when=After(f=before, delay_s=1.0))]
    return {
        "nodes": 3,
        "concurrency": 10,
        "rate": 100.0,
        "time_limit_s": 4.0,
        "faults": faults,
        "options": {"step_ms": 100, "read_percent": 20, "early_rotations": 0, "rotations": 0},
    }


def _compactions(draw: Stream) -> Changes:
    """Nodes crash while they delete old versions, and many clients read at old timestamps."""
    faults = []
    for round_number in range(6):
        at_s = 0.6 + 0.35 * round_number
        order = {
            "point": [*VERSION_POINTS][draw.below(len(VERSION_POINTS))],
            "action": ("kill", "power")[draw.below(2)],
        }
        node = ("n1", "n2", "n3")[draw.below(3)]
        faults += [_at(at_s, "arm", [node], **order), _at(at_s + 0.3, "start")]
    return {
        "nodes": 3,
        "concurrency": 20,
        "rate": 300.0,
        "faults": faults,
        "options": {
            "keys": 2,
            "read_percent": 10,
            "past_percent": 70,
            "clock_lease_ms": 500,
            "version_retention_ms": 100,
        },
    }


PROFILES: Final[tuple[tuple[int, Callable[[Stream], Changes]], ...]] = (
    (26, _usual),
    (13, _elections),
    (4, _votes),
    (9, _old_leader),
    (6, _overwritten),
    (7, _snapshots),
    (4, _busy),
    (11, _membership),
    (5, _one_node),
    (5, _disks),
    (6, _damage),
    (4, _everything),
)
"""How many of a hundred seeds draw each profile."""


KEY_PROFILES: Final[tuple[tuple[int, Callable[[Stream], Changes]], ...]] = (
    (10, _replays),
    (14, _restores),
    (6, _old_copies),
    (6, _key_changes),
)
"""Further profiles for nodes with data keys, with their shares beside the hundred of `PROFILES`."""

VERSION_PROFILES: Final[tuple[tuple[int, Callable[[Stream], Changes]], ...]] = ((10, _compactions),)
"""Those for nodes with versions."""


def _at(time_s: float, f: str, targets: list[str] | None = None, **value: Any) -> FaultEntry:
    when = At(time_s=round(time_s, 3))
    return FaultEntry(f=f, targets=targets or [], value=value, when=when)


def draw_profile(scenario: Scenario, chosen: AbstractSet[str], draw: Stream) -> Scenario:
    """Return `scenario` with the settings of one profile, except its own options and the fields
    `chosen`.

    A scenario that names its faults, or lists its operations, stays as it is. The registry has its
    usual faults only, which reach what is special about it; the other workloads run on the same nodes.
    The life cycle of data keys needs all members, and a damaged one may be lost. Nodes with several
    groups have no raft cutover for `_old_copies` to wait for.
    """
    if scenario.nemesis or scenario.faults or EXACT in scenario.options:
        return scenario
    workload = WORKLOADS[scenario.workload]
    profiles = PROFILES + (KEY_PROFILES if workload.encryption else ())
    profiles += VERSION_PROFILES if scenario.workload == "mvcc" else ()
    drawn = [make for share, make in profiles for _ in range(share)]
    make = drawn[draw.below(len(drawn))]
    unfit = (scenario.workload, make) == ("lifecycle", _damage) or (
        make is _old_copies and scenario.groups > 1
    )
    if scenario.workload == "registry" or unfit:
        make = _usual
    elif make is _damage and not workload.one_group and "groups" not in chosen and draw.below(2):
        make = _damage_beside
    changes = {"time_limit_s": SHORT_S, **make(draw)}
    if changes.get("faults") and chosen & {"nodes", "time_limit_s"}:
        return scenario  # The faults name nodes and moments that may not exist.
    if scenario.workload in _ON_TWO_GROUPS and not draw.below(TWO_GROUPS_EVERY):
        changes["groups"] = 1 if make is _old_copies else 2
    if scenario.workload == "lifecycle" and not draw.below(POISONED_EVERY):
        changes["options"]["poison"] = "rollback"
    name = make.__name__.strip("_").replace("_", " ")
    options = {PROFILE: name, **changes.pop("options"), **scenario.options}
    fields = {name: value for name, value in changes.items() if name not in chosen}
    return msgspec.structs.replace(scenario, **fields, options=options)
