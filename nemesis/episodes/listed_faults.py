"""The fixed list of faults that a search tries on a system, one after the other. Pure.

Each `FaultTemplate` has a name, the services to which it applies, the steps of its episode (a
script of faults and waits), the effect by which a run shows that it has fired, and its cost in
seconds. A template at one service or role, and perhaps at one *crash site* such as the rename of
one kind of file, is a *planned fault*.

To add a fault, add a `FaultTemplate` to `FAULTS`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from reprise.cluster.raft_events import KINDS
from reprise.harness.checkers.run.episode_effects import (
    ExpectedEffect,
    counted,
    crashed_at_its_site,
    installed,
    maintenance_worked,
    ran_to_its_end,
)
from reprise.harness.checkers.run.episode_facts import (
    DOWNGRADED,
    FILES_AWAITED,
    FIRST_FILES_LOST,
    NEW_NODES,
    RESTORES,
    UPGRADED,
)
from reprise.harness.planned_fault_names import (
    AFTER_FIRST_START,
    RUNNING,
    SERVING,
    TRANSFER,
    ChildSite,
    EventSite,
    FileSite,
    fault_and_site,
    is_in_install,
    target_and_fault,
)
from reprise.nemesis.episodes import lasting_faults, late_requests, log_faults, operator_steps
from reprise.nemesis.episodes.event_steps import (
    STEPS_AFTER_START,
    crash_after_event,
    interrupted_installs,
)
from reprise.nemesis.episodes.planned_fault_steps import (
    AT_MESSAGE,
    ListedFault,
    PlannedFaultAuthor,
    maintenance_steps,
)
from reprise.nemesis.episodes.planned_faults import (
    ABSENCE_S,
    LONG_OUTAGE_S,
    OUTAGE_MIN_S,
    TRANSFER_S,
    FaultTarget,
    FaultTemplate,
)
from reprise.nemesis.episodes.steps import FIRST_POWER, RESTORE_BACKUP, RESTORE_TO_NEW_NODES

LARGE_BYTES: Final = 1 << 20
"""A state of this size is larger than the chunks of most libraries."""
_EVENTS_FIRST: Final = ("applied", "acknowledged", "voted", "snapshot")
"""Each of these events is a promise that the disk must keep, or the reason for a replay."""


def _is_tested(target: FaultTarget) -> bool:
    return not target.is_dependency


def _is_tested_server(target: FaultTarget) -> bool:
    return not (target.is_dependency or target.is_worker)


def _has_peers(target: FaultTarget) -> bool:
    return target.is_worker and len(target.scope.nodes) > 1


def _created_in_install(sites: Sequence[FileSite]) -> list[FileSite]:
    """Nothing tells which of the files that a returning follower writes is the snapshot."""
    return [site for site in sites if is_in_install(site) and site.operation == "create"]


def _one_for_each_file(sites: Sequence[FileSite], operation: str) -> list[FileSite]:
    """Return for each kind of file the crash site of `operation` that is the easiest to come to.
    The busiest file comes first: its error fires at once, and no random crash stands in for it.
    """
    found: dict[str, FileSite] = {}
    for site in reversed(sites):
        if site.operation == operation:
            found[site.files] = min(found.get(site.files, site), site, key=_effort)
    return sorted(found.values(), key=lambda site: site.phase != SERVING)


def _effort(site: FileSite) -> tuple[bool, bool]:
    return site.phase != SERVING, not site.phase.startswith(RUNNING)


CLEAN_STOP: Final[ListedFault] = FaultTemplate(
    name="clean stop",
    applies=_is_tested,
    needs=("stop",),
    steps=lambda author: author.busy_and_idle("stop"),
    effect=ExpectedEffect("clean-stop"),
    cost_s=3,
    turns=2,
)
MESSAGE_CRASHES: Final[ListedFault] = FaultTemplate(
    name="crashes at messages",
    applies=_is_tested,
    needs=("kill", AT_MESSAGE),
    steps=PlannedFaultAuthor.at_messages,
    effect=ExpectedEffect("kill"),
    cost_s=4,
    roles="none",
)
KILL: Final[ListedFault] = FaultTemplate(
    name="kill",
    applies=_is_tested,
    needs=("kill",),
    steps=lambda author: author.busy_and_idle("kill"),
    effect=ExpectedEffect("kill"),
    cost_s=6,
)
LONG_PAUSE: Final[ListedFault] = FaultTemplate(
    name="long pause",
    applies=lambda target: _is_tested(target) and not _has_peers(target),
    needs=("pause",),
    steps=lambda author: author.busy_and_idle("pause"),
    effect=ExpectedEffect("pause"),
    cost_s=0,
    outage_s=OUTAGE_MIN_S,
)
PAUSE_AMONG_PEERS: Final = replace(LONG_PAUSE, applies=_has_peers, turns=2)
"""One of several workers is paused twice, because another may hold the job at the first pause."""
BURST: Final[ListedFault] = FaultTemplate(
    name="burst",
    applies=lambda target: target.is_main,
    needs=(),
    steps=lambda author: [f"burst {2 * author.operations}"],
    effect=ExpectedEffect(evidence=ran_to_its_end),
    cost_s=1,
    roles="none",
)
POWER_LOSS: Final[ListedFault] = FaultTemplate(
    name="power loss",
    applies=lambda target: not target.is_worker,
    needs=("power",),
    steps=lambda author: author.busy_and_idle("power"),
    effect=ExpectedEffect("power"),
    cost_s=5,
)
LOST_REPLIES: Final = replace(
    MESSAGE_CRASHES, name="lost replies", applies=lambda target: target.is_dependency, cost_s=5
)
FIRST_POWER_LOSS: Final[ListedFault] = FaultTemplate(
    name=AFTER_FIRST_START,
    applies=_is_tested_server,
    needs=("power",),
    steps=lambda _: [f"{FIRST_POWER} all"],
    # Of a program that syncs all, this power loss takes no more than any other.
    effect=ExpectedEffect("power", counted(FIRST_FILES_LOST), may_find_nothing=True),
    cost_s=2,
    roles="none",
)
"""It comes before the other planned faults of its seed: soon Linux would have written the files
back.
"""
PARTITION: Final[ListedFault] = FaultTemplate(
    name="partition",
    applies=lambda target: (
        target.is_dependency or (not target.is_worker and (target.is_cluster or not target.is_main))
    ),
    needs=("cut",),
    steps=lambda author: author.busy_and_idle("cut"),
    effect=ExpectedEffect("cut"),
    cost_s=3,
    outage_s=OUTAGE_MIN_S,
)
IDLE_RESTARTS: Final[ListedFault] = FaultTemplate(
    name="two idle restarts",
    applies=_is_tested,
    needs=("kill", "hold-writes"),
    steps=PlannedFaultAuthor.idle_restarts,
    effect=ExpectedEffect("kill", needs_each_step=True),
    cost_s=4,
    roles="none",
)
WRONG_CLOCK: Final[ListedFault] = FaultTemplate(
    name="wrong clock",
    applies=_is_tested,
    needs=("jump-clock",),
    steps=PlannedFaultAuthor.wrong_clocks,
    effect=ExpectedEffect("clock-set"),
    cost_s=4,
    roles="none",
)
MAINTENANCE: Final[ListedFault] = FaultTemplate(
    name="maintenance",
    applies=lambda target: _is_tested(target) and target.scope.maintenance,
    needs=(),
    steps=lambda author: maintenance_steps("all", author.scope.maintenance),
    effect=ExpectedEffect(evidence=maintenance_worked),
    cost_s=1,
    roles="none",
)
LONG_OUTAGE: Final = replace(
    KILL,
    name="long outage",
    applies=lambda target: _is_tested(target) and target.is_in_application,
    cost_s=3,
    outage_s=LONG_OUTAGE_S,
    turns=2,
)
"""Work that a kill has left half done is taken up when others may have forgotten it."""
MISSED_WRITES: Final[ListedFault] = FaultTemplate(
    name="missed writes",
    applies=lambda target: target.is_cluster,
    needs=("cut",),
    steps=PlannedFaultAuthor.missed_writes,
    effect=ExpectedEffect("cut"),
    cost_s=4,
    roles="follower",
)
OLD_DISK: Final[ListedFault] = FaultTemplate(
    name="old disk",
    applies=lambda target: _is_tested(target) and target.is_main,
    needs=("roll-back",),
    steps=lambda author: [f"roll-back {author.victim}"],
    effect=ExpectedEffect("disk-old"),
    cost_s=4,
    roles="follower",
)
REPLAY: Final[ListedFault] = FaultTemplate(
    name="replay",
    applies=lambda target: target.is_cluster,
    needs=("kill", "hold-writes"),
    steps=PlannedFaultAuthor.replays,
    effect=ExpectedEffect("kill", needs_each_step=True),
    cost_s=3,
)
CLOCK_WAS_AHEAD: Final[ListedFault] = FaultTemplate(
    name="restart after a clock was ahead",
    applies=lambda target: target.is_cluster,
    needs=("kill", "jump-clock"),
    steps=PlannedFaultAuthor.clock_was_ahead,
    effect=ExpectedEffect("clock-set", needs_each_step=True),
    cost_s=4,
    roles="none",
)
SNAPSHOT_TRANSFER: Final[ListedFault] = FaultTemplate(
    name=TRANSFER,
    applies=lambda target: target.is_cluster and target.scope.fails_over,
    needs=("cut", "hold-writes"),
    steps=PlannedFaultAuthor.transfer,
    effect=ExpectedEffect("cut", installed()),
    cost_s=TRANSFER_S,
    roles="follower",
)
MEMBER_IS_OUT: Final[ListedFault] = FaultTemplate(
    name="restart while a member is out",
    applies=lambda target: target.is_cluster and target.scope.starts_in_parts,
    needs=("remove",),
    steps=PlannedFaultAuthor.members_out,
    effect=ExpectedEffect("remove", needs_each_step=True),
    cost_s=12,
    roles="none",
)
MINORITY_IS_DOWN: Final[ListedFault] = FaultTemplate(
    name="restart while a minority is down",
    applies=lambda target: target.is_majority_promised and len(target.scope.nodes) > 2,
    needs=("kill",),
    steps=PlannedFaultAuthor.minority_down,
    effect=ExpectedEffect("kill", needs_each_step=True),
    cost_s=5,
    roles="none",
)
SILENCE_AFTER_MAINTENANCE: Final[ListedFault] = FaultTemplate(
    name="silence and a restart",
    applies=lambda target: target.is_cluster,
    needs=("kill", "hold-writes"),
    steps=operator_steps.silence_after_maintenance,
    effect=ExpectedEffect("kill", maintenance_worked, needs_each_step=True),
    cost_s=5,
    roles="none",
    at_maintenance=True,
)
SILENCE_AFTER_NEW_MEMBERS: Final[ListedFault] = FaultTemplate(
    name="silence and a restart after a change of members",
    applies=lambda target: target.is_cluster and target.scope.starts_in_parts,
    needs=("remove", "kill", "hold-writes"),
    steps=operator_steps.silence_after_new_members,
    effect=ExpectedEffect("remove", needs_each_step=True),
    cost_s=12,
    roles="none",
)
SLOW_JOINER: Final = replace(
    SILENCE_AFTER_NEW_MEMBERS,
    name="slow joiner",
    needs=("remove", "kill", "hold-writes", "slow-disk"),
    steps=operator_steps.slow_joiner,
    cost_s=15,
)
ELECTION_IN_A_JOIN: Final = replace(
    SLOW_JOINER, name="election in a join", steps=operator_steps.election_in_a_join, cost_s=12
)
KILL_OF_A_JOINER: Final = replace(
    SLOW_JOINER, name="kill of a joiner", steps=operator_steps.kill_of_a_joiner, cost_s=9
)
REMOVAL_IN_A_FAILOVER: Final = replace(
    SILENCE_AFTER_NEW_MEMBERS,
    name="removal in a failover",
    steps=operator_steps.removal_in_a_failover,
    cost_s=9,
)
LIFE_OF_A_NEW_MEMBER: Final = replace(
    SILENCE_AFTER_NEW_MEMBERS,
    name="life of a new member",
    steps=operator_steps.life_of_a_new_member,
)
NEW_MEMBER: Final = replace(
    SILENCE_AFTER_NEW_MEMBERS,
    name="member with a new name and address",
    needs=("replace", "kill", "hold-writes"),
    steps=operator_steps.new_member,
    effect=ExpectedEffect("new-identity", counted(NEW_NODES), needs_each_step=True),
)
SNAPSHOT_WITHOUT_A_MEMBER: Final = replace(
    SILENCE_AFTER_NEW_MEMBERS,
    name="snapshot while a member is out",
    steps=operator_steps.snapshot_without_a_member,
    cost_s=9,
)
WIPE: Final[ListedFault] = FaultTemplate(
    name="wiped disk",
    applies=lambda target: target.is_cluster and target.scope.fails_over,
    needs=("wipe", "kill", "hold-writes"),
    steps=operator_steps.wipe,
    effect=ExpectedEffect("disk-empty", needs_each_step=True),
    cost_s=6,
)
RESTORE: Final[ListedFault] = FaultTemplate(
    name="backup and restore",
    applies=lambda target: _is_tested(target) and target.is_main,
    needs=(RESTORE_BACKUP, "kill", "hold-writes"),
    steps=operator_steps.restore,
    effect=ExpectedEffect("kill", counted(RESTORES), needs_each_step=True),
    cost_s=9,
    roles="leader",
)
"""It comes first at the leader: without `local_state`, nothing tells what a follower has."""
RESTORE_OF_A_FOLLOWER: Final = replace(
    RESTORE,
    applies=lambda target: target.is_cluster and target.scope.tells_leader,
    roles="follower",
)
RESTORE_ELSEWHERE: Final = replace(
    RESTORE,
    name="restore to new nodes",
    needs=(RESTORE_TO_NEW_NODES, "kill", "hold-writes"),
    steps=operator_steps.restore_to_new_nodes,
    effect=ExpectedEffect("new-identity", counted(NEW_NODES), needs_each_step=True),
)
UPGRADE: Final[ListedFault] = FaultTemplate(
    name="upgrade after a whole life",
    applies=lambda target: _is_tested(target) and target.is_main,
    needs=("upgrade", "kill"),
    steps=operator_steps.upgrade,
    effect=ExpectedEffect(evidence=counted(UPGRADED)),
    cost_s=20,
    roles="none",
)
DOWNGRADE: Final = replace(
    UPGRADE,
    name="downgrade",
    needs=("upgrade", "downgrade", "kill"),
    steps=operator_steps.downgrade,
    effect=ExpectedEffect(evidence=counted(DOWNGRADED)),
    cost_s=10,
)
KILL_AT_FILES: Final[ListedFault] = FaultTemplate(
    name="kill",
    applies=_is_tested,
    needs=("kill", "arm"),
    steps=lambda author: author.crash_at_site("kill"),
    effect=ExpectedEffect("kill", crashed_at_its_site),
    cost_s=1.5,
    at_files=lambda sites: sites,
)
POWER_LOSS_AT_FILES: Final = replace(
    KILL_AT_FILES,
    name="power loss",
    needs=("power", "arm"),
    steps=lambda author: author.crash_at_site("power"),
    effect=ExpectedEffect("power", crashed_at_its_site),
)
POWER_LOSS_AT_EVENTS: Final[ListedFault] = FaultTemplate(
    name="power loss",
    applies=_is_tested_server,
    needs=("power",),
    steps=lambda author: crash_after_event(author, "power"),
    effect=ExpectedEffect("power", crashed_at_its_site),
    cost_s=2.5,
    roles="none",
    at_events=(*dict.fromkeys([*_EVENTS_FIRST, *KINDS]),),
)
KILL_AT_EVENTS: Final = replace(
    POWER_LOSS_AT_EVENTS,
    name="kill",
    applies=_is_tested,
    needs=("kill",),
    steps=lambda author: crash_after_event(author, "kill"),
    effect=ExpectedEffect("kill", crashed_at_its_site),
)
INTERRUPTED_INSTALLS: Final[ListedFault] = FaultTemplate(
    name="interrupted installs",
    applies=lambda target: (
        target.is_cluster and target.scope.fails_over and target.scope.starts_in_parts
    ),
    needs=("kill", "arm", "hold-writes"),
    steps=interrupted_installs,
    effect=ExpectedEffect("kill", crashed_at_its_site),
    cost_s=2 * TRANSFER_S + ABSENCE_S * len(STEPS_AFTER_START),
    roles="none",
    at_events=("started",),
)
FULL_DISK: Final[ListedFault] = FaultTemplate(
    name="full disk",
    applies=_is_tested,
    needs=("arm-error", "kill"),
    steps=lambda author: author.error_at_site(is_full=True),
    effect=ExpectedEffect("disk-full"),
    cost_s=3,
    at_files=lambda sites: _one_for_each_file(sites, "write"),
)
FAILING_DISK: Final[ListedFault] = FaultTemplate(
    name="failing disk",
    applies=_is_tested,
    needs=("arm-error", "power"),
    steps=lambda author: author.error_at_site(is_full=False),
    effect=ExpectedEffect("disk-eio"),
    cost_s=3,
    at_files=lambda sites: _one_for_each_file(sites, "fsync"),
)
"""A failed sync ends with a reboot, so only systems that survive a power loss get one."""
CUT_TRANSFER: Final = replace(
    PARTITION,
    applies=_is_tested,
    steps=PlannedFaultAuthor.cut_transfer,
    effect=ExpectedEffect("cut", counted(FILES_AWAITED)),
    at_files=_created_in_install,
)
LARGE_STATE: Final = replace(
    SNAPSHOT_TRANSFER,
    name="large state",
    applies=_is_tested,
    effect=ExpectedEffect("cut", installed(LARGE_BYTES)),
    roles="each",
    at_files=lambda sites: sorted(_created_in_install(sites))[:1],
)
KILL_OF_CHILD: Final[ListedFault] = FaultTemplate(
    name="kill",
    applies=_is_tested,
    needs=("kill", "kill-process"),
    steps=lambda author: author.busy_and_idle("kill-child"),
    effect=ExpectedEffect("kill-process"),
    cost_s=2,
    at_children=True,
    turns=2,
)
KILL_OF_PROCESS: Final = replace(
    KILL_OF_CHILD,
    name="kill of one process",
    steps=lambda author: author.busy_and_idle("kill-process"),
    cost_s=3,
    at_children=False,
)
RESTART: Final = replace(
    CLEAN_STOP, name="restart", applies=lambda target: target.is_dependency, cost_s=4, turns=1
)

FAULTS: Final = (
    CLEAN_STOP,
    MESSAGE_CRASHES,
    KILL_OF_PROCESS,
    KILL,
    LONG_PAUSE,
    PAUSE_AMONG_PEERS,
    RESTART,
    BURST,
    POWER_LOSS,
    LOST_REPLIES,
    FIRST_POWER_LOSS,
    PARTITION,
    IDLE_RESTARTS,
    WRONG_CLOCK,
    MAINTENANCE,
    LONG_OUTAGE,
    MISSED_WRITES,
    OLD_DISK,
    REPLAY,
    CLOCK_WAS_AHEAD,
    SNAPSHOT_TRANSFER,
    MEMBER_IS_OUT,
    MINORITY_IS_DOWN,
    SILENCE_AFTER_MAINTENANCE,
    SILENCE_AFTER_NEW_MEMBERS,
    SLOW_JOINER,
    ELECTION_IN_A_JOIN,
    KILL_OF_A_JOINER,
    REMOVAL_IN_A_FAILOVER,
    LIFE_OF_A_NEW_MEMBER,
    NEW_MEMBER,
    SNAPSHOT_WITHOUT_A_MEMBER,
    WIPE,
    RESTORE,
    RESTORE_OF_A_FOLLOWER,
    RESTORE_ELSEWHERE,
    UPGRADE,
    DOWNGRADE,
    late_requests.SLICED_MESSAGES,
    late_requests.LATE_REQUEST,
    late_requests.LATE_SNAPSHOT,
    late_requests.LATE_REQUEST_OF_A_CLIENT,
    lasting_faults.HUNG_DISK,
    lasting_faults.MIXED_VERSIONS,
    KILL_AT_FILES,
    POWER_LOSS_AT_FILES,
    FULL_DISK,
    FAILING_DISK,
    CUT_TRANSFER,
    LARGE_STATE,
    KILL_OF_CHILD,
    POWER_LOSS_AT_EVENTS,
    KILL_AT_EVENTS,
    INTERRUPTED_INSTALLS,
    log_faults.OLD_LEADER,
    log_faults.SECOND_CRASH,
    log_faults.INTERRUPTED_SNAPSHOTS,
)
_WITH_INSTALLS: Final = (
    SNAPSHOT_TRANSFER,
    INTERRUPTED_INSTALLS,
    late_requests.LATE_SNAPSHOT,
    log_faults.OLD_LEADER,
)


def fault_of(planned_name: str) -> ListedFault | None:
    """Return the fault of the planned fault with this name. A user's scenario may have any name."""
    name, site = fault_and_site(target_and_fault(planned_name)[1])
    wanted = (name, *(isinstance(site, kind) for kind in (FileSite, ChildSite, EventSite)))
    found = (
        fault
        for fault in FAULTS
        if (fault.name, bool(fault.at_files), fault.at_children, bool(fault.at_events)) == wanted
    )
    return next(found, None)


def effect_of(name: str) -> ExpectedEffect | None:
    """Return how the effect of the planned fault with this name is seen."""
    return fault.effect if (fault := fault_of(name)) else None


def needs_transfer(name: str) -> bool:
    """Return whether the planned fault with this name has no effect without snapshots."""
    site = fault_and_site(target_and_fault(name)[1])[1]
    if fault_of(name) in _WITH_INSTALLS:
        return True
    return site in (EventSite("snapshot"), EventSite("installed")) or is_in_install(site)


def is_at_event(name: str) -> bool:
    """Return whether the planned fault with this name crashes nodes after a Raft event."""
    return isinstance(fault_and_site(target_and_fault(name)[1])[1], EventSite)
