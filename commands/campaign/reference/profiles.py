"""Profiles: the kinds of run that a search of the reference cluster draws from, one for each seed.

A profile says which faults fire and at what pace; most seeds have episodes. All other settings
are drawn independently of it (`commands.campaign.seeds.settings`). The cluster must survive them
all. What the user chose stays, and the option ``profile`` chooses one for all seeds.

Most runs are short: trouble that is frequent shows soon, and two short runs draw twice.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from collections.abc import Set as AbstractSet
from typing import Any, Final

import msgspec

from reprise.cluster.reference.node.crash_points import VERSION_POINTS
from reprise.cluster.worlds.tape import Stream
from reprise.commands.campaign.extras import has_cipher
from reprise.commands.campaign.reference.main_job import MAIN_WORKLOAD, as_main_job
from reprise.commands.campaign.seeds.settings import draw_fields, draw_options, pick
from reprise.harness.scenario import (
    NO_NEMESIS,
    PROFILE,
    SURVIVABLE,
    After,
    At,
    ExactFault,
    Scenario,
)
from reprise.nemesis.episodes.schedule import EPISODES
from reprise.nemesis.episodes.steps import EPISODE
from reprise.nemesis.reference.point_names import points_matching
from reprise.workloads.catalogue import WORKLOADS
from reprise.workloads.exact import EXACT
from reprise.workloads.reference.registry_keys import DATA_KEY, allows_keys, has_data_keys

ScenarioChanges = dict[str, Any]
"""Fields of a scenario; `options` are added to its own."""

SHORT_S: Final = 3.0
"""Length of the load in most runs."""
CALM_S: Final = 0.7
"""How long before the end of the load the faults of a profile stop, so that something is
acknowledged however hard they were.
"""
_RESTORE_POINTS: Final = (
    "inst.before_restore",
    "inst.temp_store_filled",
    "inst.live_renamed_to_backup",
    "inst.temp_renamed_to_live",
    "inst.after_restore",
)
"""The steps of a start at which the store is built from a snapshot."""


def _episodes(draw: Stream) -> ScenarioChanges:
    """Faults that last until they have had their effect: of all kinds, or of a few."""
    return pick(
        draw,
        *[{"nemesis": [EPISODES]}] * 4,
        {"nemesis": [EPISODES, "kill", "power", "pause", "partition"], "concurrency": 1},
        *[{"nemesis": [EPISODES, "kill", "power", "crash-replay", "snapshot"]}] * 3,
        {"nemesis": [EPISODES, "kill", "partition", "membership", "snapshot"]},
        *[{"nemesis": [EPISODES, "partition", "membership"], "groups": 1}] * 2,
        # Each client that writes at a node that is cut off has to wait, so there are many.
        *[{"nemesis": [EPISODES, "partition", "clock"], "concurrency": 30, "rate": 80.0}] * 2,
    )


def _damage(draw: Stream) -> ScenarioChanges:
    """An episode in which the log of one node is damaged. Snapshots are rare, so that it
    has one.
    """
    return {
        "nodes": 3,
        "groups": pick(draw, 1, 2, 2),
        "time_limit_s": 1.0,
        "nemesis": [EPISODES, "damage"],
        "options": {"snapshot_threshold": pick(draw, 64, 1000)},
    }


def _usual(draw: Stream) -> ScenarioChanges:
    """The usual faults of the workload, now and then for longer."""
    return {"time_limit_s": pick(draw, SHORT_S, SHORT_S, 2 * SHORT_S)}


def _storm(draw: Stream) -> ScenarioChanges:
    """One or two kinds of fault several times a second, or some of all that a cluster
    must survive.
    """
    crashes = pick(draw, "kill", "power", "crash-replay")
    nemesis = pick(
        draw,
        [crashes],
        [crashes, pick(draw, "partition", "pause", "snapshot")],
        ["membership"],
        ["disk", *pick(draw, [], ["short-reads"])],
        [SURVIVABLE],
    )
    pace = {} if SURVIVABLE in nemesis else {"interval_s": pick(draw, 0.1, 0.1, 0.3)}
    return {"nemesis": nemesis, "options": {**pace, "calm_s": CALM_S}}


def _elections(draw: Stream) -> ScenarioChanges:
    """Nodes die about as often as they campaign, and messages arrive late, twice or never."""
    return {
        "nodes": pick(draw, 3, 5),
        "rate": 20.0,
        "nemesis": pick(draw, ["kill"], ["restart-loop"], ["restart-loop"]),
        "options": {
            "election_timeout_ms": 80,
            "heartbeat_ms": 20,
            "delay_min_ms": 5,
            "delay_max_ms": 60,
            "loss_percent": 5,
            "duplication_percent": 50,
            "empty_probes": False,  # a leader has no time for them
            "interval_s": 0.05,
            "calm_s": CALM_S,
        },
    }


def _full_speed(draw: Stream) -> ScenarioChanges:
    """No faults, and many clients that hardly wait."""
    clients = pick(draw, 10, 20)
    return {"nemesis": [NO_NEMESIS], "concurrency": clients, "rate": 1000.0, "time_limit_s": 1.2}


def _quiet(draw: Stream) -> ScenarioChanges:
    """Few operations and few faults for a long time, in which leases and timeouts run out."""
    slow = {"election_timeout_ms": 1000, "heartbeat_ms": 300, "interval_s": 8.0}
    return {"rate": pick(draw, 2.0, 5.0), "time_limit_s": 25.0, "options": slow}


def _replays(draw: Stream) -> ScenarioChanges:
    """Clients hardly write, so nodes that restart replay all changes of data keys since the last
    write.
    """
    load = {"read_percent": pick(draw, 98, 100), "cas_percent": 0, "step_ms": 100}
    replay = {"durability": "data", "snapshot_threshold": 1000, "interval_s": 0.7, "calm_s": CALM_S}
    nemesis = [pick(draw, "kill", "power")]
    return {"rate": 60.0, "time_limit_s": 4.0, "nemesis": nemesis, "options": load | replay}


def _recoveries(draw: Stream) -> ScenarioChanges:
    """Nodes die again and again, each time at another step of their start, in any replay mode."""
    durability = pick(draw, "snapshot", "snapshot", "data", "every")
    points = [*points_matching("bump.*"), *(_RESTORE_POINTS if durability == "snapshot" else ())]
    steps = []
    for _ in range(7):
        point = pick(draw, *points)
        arm = f"arm-point behind {pick(draw, 'kill', 'power')} {point} 1"
        steps += [f"kill {pick(draw, 'leader', 'leader', 'follower')}", arm, "restore behind"]
        steps += ["await-crash", "restore all", f"sleep {pick(draw, 200, 400, 600)}"]
    options = {
        "durability": durability,
        "snapshot_threshold": pick(draw, 64, 1000),
        "step_ms": pick(draw, 100, 250),
        "early_rotations": draw.below(3),
    }
    return {**_episode(steps), "options": options}


def _compactions(draw: Stream) -> ScenarioChanges:
    """Nodes crash while they delete old versions, and many clients read at old timestamps."""
    steps = []
    for _ in range(6):
        point = pick(draw, *VERSION_POINTS)
        arm = (
            f"arm-point {pick(draw, 'leader', 'follower')} {pick(draw, 'kill', 'power')} {point} 1"
        )
        steps += [arm, "await-crash", "restore all", "sleep 200"]
    load = {"keys": 2, "read_percent": 10, "past_percent": 70}
    options = {**load, "clock_lease_ms": 500, "version_retention_ms": 100}
    return {**_episode(steps), "concurrency": 20, "rate": 300.0, "options": options}


def _episode(steps: list[str]) -> ScenarioChanges:
    fault = ExactFault(f=EPISODE, value={"steps": steps}, when=At(time_s=0.8))
    return {"nodes": 3, "time_limit_s": 1.0, "faults": [fault]}


def _old_copies(draw: Stream) -> ScenarioChanges:
    """An old copy of the file with a node's data keys comes back after a later start.

    The node refuses to start then, so it comes after the last cutover, which needs every member.
    """
    node, path = ("n1", "n2", "n3")[draw.below(3)], "keys.json"
    first_s = 0.1 + 0.1 * draw.below(3)
    second_s = 0.2 + 0.1 * draw.below(3)

    def after(cutover: str, delay_s: float, f: str, **value: Any) -> ExactFault:
        when = After(f=f"enable-{cutover}", delay_s=round(delay_s, 3))
        return ExactFault(f=f, targets=[node], value=value, when=when)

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


def _key_changes(draw: Stream) -> ScenarioChanges:
    """The leader dies while it applies a change of data keys, and many clients write."""
    faults = []
    for before, path in (("bootstrap", "cutover_storage"), ("enable-storage", "cutover_raft")):
        point = f"{path}.{('validated', 'row', 'done')[draw.below(3)]}"
        order = {"point": point, "action": ("kill", "power")[draw.below(2)]}
        arm = ExactFault(f="arm", targets=["leader"], value=order, when=After(f=before))
        faults += [arm, ExactFault(f="start", when=After(f=before, delay_s=1.0))]
    return {
        "nodes": 3,
        "concurrency": 10,
        "rate": 100.0,
        "time_limit_s": 4.0,
        "faults": faults,
        "options": {"step_ms": 100, "read_percent": 20, "early_rotations": 0, "rotations": 0},
    }


Profiles = tuple[tuple[int, Callable[[Stream], ScenarioChanges]], ...]

PROFILES: Final[Profiles] = (
    (41, _episodes),
    (8, _damage),
    (12, _usual),
    (23, _storm),
    (11, _elections),
    (3, _full_speed),
    (2, _quiet),
)
"""How many of a hundred seeds draw each profile."""

KEY_PROFILES: Final[Profiles] = (
    (8, _replays),
    (18, _recoveries),
    (6, _key_changes),
)
"""Further profiles for nodes with data keys, with their shares beside the hundred of `PROFILES`."""

VERSION_PROFILES: Final[Profiles] = ((10, _compactions),)
"""Those for nodes with versions."""

_MAIN_JOB: Final = "main job"
MAIN_JOB_EVERY: Final = 5
"""One in so many seeds of its workload has this profile."""

_BY_NAME_ONLY: Final = {"old copies": _old_copies}
"""For nodes with data keys: a profile that is too narrow to be drawn."""


def _name(make: Callable[[Stream], ScenarioChanges]) -> str:
    return make.__name__.strip("_").replace("_", " ")


def draw_profile(scenario: Scenario, chosen: AbstractSet[str], draw: Stream) -> Scenario:
    """Return `scenario` with one profile and drawn settings, except its own options and the fields
    `chosen`.

    A scenario that names its faults, or lists its operations, stays as it is. Where a search must
    show facts of the usual faults, most seeds have those. The life cycle of data keys needs
    all members, and a damaged one may be lost.
    """
    if scenario.nemesis or scenario.faults or EXACT in scenario.options:
        return scenario
    workload = WORKLOADS[scenario.workload]
    profiles = PROFILES + (KEY_PROFILES if workload.encryption else ())
    profiles += VERSION_PROFILES if scenario.workload == "mvcc" else ()
    make = pick(draw, *[make for share, make in profiles for _ in range(share)])
    fields = {**draw_fields(draw, workload), "time_limit_s": SHORT_S}
    named = {_name(profile): profile for _, profile in profiles} | (
        _BY_NAME_ONLY if workload.encryption else {}
    )
    if scenario.options.get(PROFILE) in named:
        make = named[scenario.options[PROFILE]]
    elif _is_of_main_job(scenario):
        return as_main_job(scenario, {"options": {**scenario.options, PROFILE: _MAIN_JOB}})
    elif workload.over_many and scenario.seed % 3 < 2:
        make, fields = _usual, {"groups": fields["groups"]}
    changes = make(draw)
    sized = chosen & {"nodes", "time_limit_s"} or scenario.groups > 1
    if ("faults" in changes and sized) or (make is _damage and workload.has_keys(scenario.options)):
        make, changes = _episodes, _episodes(draw)  # exact faults name nodes, moments and cutovers
    options = changes.pop("options", {})
    if "faults" in changes:  # their moments fit the usual timeouts
        fields, options = changes, {**options, **scenario.options}
    else:
        fields |= {**changes, **({"groups": 1} if workload.one_group else {})}
        options = draw_options(draw, workload, scenario.options, options)
        options = _with_possible_keys(options, scenario.options)
    fields = {name: value for name, value in fields.items() if name not in chosen}
    return msgspec.structs.replace(scenario, **fields, options={PROFILE: _name(make), **options})


def _is_of_main_job(scenario: Scenario) -> bool:
    """Return whether a seed gets the faults and disks of ``reprise run``, which no other profile
    has. A search must not pass where that command fails.
    """
    if scenario.workload != MAIN_WORKLOAD or not scenario.simulated:
        return False
    is_drawn = not Stream(_MAIN_JOB, scenario.seed).below(MAIN_JOB_EVERY)
    return is_drawn or scenario.options.get(PROFILE) == _MAIN_JOB


def _with_possible_keys(options: dict[str, Any], own: Mapping[str, Any]) -> dict[str, Any]:
    """Drop drawn data keys that cannot be had, or a drawn poison that the user's keys rule out."""
    if not has_data_keys(options) or (has_cipher() and allows_keys(options)):
        return options
    dropped = "poison" if DATA_KEY in own else DATA_KEY
    return {name: value for name, value in options.items() if name != dropped or name in own}
