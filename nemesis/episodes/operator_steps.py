"""Scripts of faults around an operator's work: maintenance, changes of members, wiped disks,
backups and upgrades. Pure.

Each function returns the steps, as lines of text, of one fault in `nemesis.episodes.listed_faults`,
the list that a search works through. Its `author` knows the target and draws the random choices.

A store may note such work in memory alone, or apply it again at the next start. Any later write
would hide that, so the work is followed by *silence*, a time without writes, and a restart.
"""

from __future__ import annotations

from typing import Final

from reprise.harness.planned_fault_names import MaintenanceSite
from reprise.nemesis.episodes.planned_fault_steps import (
    IDLE_MS,
    MISSED_OPERATIONS,
    PlannedFaultAuthor,
    maintenance_steps,
)
from reprise.nemesis.episodes.program_schedule import LINK_DELAY_MS, SYNC_DELAY_MS, upgrade_steps
from reprise.nemesis.episodes.schedule import Steps
from reprise.nemesis.episodes.steps import RESTORE_BACKUP, RESTORE_TO_NEW_NODES

SLOW_SYNC_MS, SLOW_JOIN_MS = 200, 12_000
"""A joiner with such a disk spends seconds on the log, and its timers meet each stage of that. The
disk is healed in the end, since a store that syncs each entry would need minutes.
"""
_MISSING_MS: Final = 15_000
"""A slow store needs so long for the operations that a joiner is to catch up on."""
_SILENCE: Final = ("hold-clients", f"sleep {IDLE_MS}")
_WRITES_AND_RESTART_OF_ALL: Final = ("await-writes 20", "await-work", "kill all", "await-work")


def silence_after_maintenance(author: PlannedFaultAuthor) -> Steps:
    """The operation is the last entry of the log when one node restarts."""
    site = author.planned.site
    assert isinstance(site, MaintenanceSite)
    steps = ["await-writes 5", *_SILENCE, *maintenance_steps("all", [site.name])]
    role = author.pick("follower", "leader") if author.is_repeat else "follower"
    return [*steps, f"sleep {IDLE_MS}", *author.restarts(role), *_WRITES_AND_RESTART_OF_ALL]


def silence_after_new_members(author: PlannedFaultAuthor) -> Steps:
    """The same for the removal of a member, and then for its return."""
    node, other = author.victim, _another(author)
    removal = [*_SILENCE, f"remove {node}", f"sleep {IDLE_MS}", *author.restarts(other)]
    addition = [*_SILENCE, f"restore {node}", f"await-ready {node}", f"sleep {IDLE_MS}"]
    steps = [*removal, "await-writes 5", *addition, *author.restarts(other)]
    return [*steps, *_WRITES_AND_RESTART_OF_ALL]


def slow_joiner(author: PlannedFaultAuthor) -> Steps:
    """The node has much to catch up on, from before its removal and from after it."""
    node, burst = author.victim, f"burst {MISSED_OPERATIONS} {_MISSING_MS}"
    steps = [burst, *_removal(author), burst, "hold-writes", f"restore {node}"]
    steps += [f"slow-disk {node} {SLOW_SYNC_MS}", f"await-ready {node} {SLOW_JOIN_MS}"]
    return [*steps, *_back_in_the_cluster(author)]


def election_in_a_join(author: PlannedFaultAuthor) -> Steps:
    """The leader is lost while it adds the node, and in a second join while that catches up."""
    node, lost = author.victim, [f"{_crash(author)} leader", "restore latest"]
    while_added = [f"slow-motion {LINK_DELAY_MS}", f"restore {node}", f"sleep {LINK_DELAY_MS}"]
    steps = [*_removal(author), *while_added, *lost, "await-calm"]
    return [*steps, *_into_a_join(author), *lost, *_back_in_the_cluster(author)]


def kill_of_a_joiner(author: PlannedFaultAuthor) -> Steps:
    """The node crashes again and again before it has caught up."""
    node = author.victim
    again = [f"restore {node}", f"slow-disk {node} {SYNC_DELAY_MS}"]
    steps = _into_a_join(author)
    for _ in range(2):
        steps += [f"{_crash(author)} {node}", *again, _moment_of_a_join(author)]
    return [*steps, f"{_crash(author)} {node}", *_back_in_the_cluster(author)]


def removal_in_a_failover(author: PlannedFaultAuthor) -> Steps:
    """A member is removed during an election, and then a leader that is cut off or dead."""
    steps = [f"{_crash(author)} leader", "restore latest", *_removal(author), "await-calm"]
    steps += [f"{author.verb('cut') or 'kill'} leader", "remove latest", "await-writes 5"]
    return [*steps, "await-calm", *_WRITES_AND_RESTART_OF_ALL]


def life_of_a_new_member(author: PlannedFaultAuthor) -> Steps:
    """A node that has joined leads, restarts, and is removed again. So is one of the first members,
    while it leads.
    """
    node = author.victim
    leading = author.made_leader(node)
    steps = [*_removal(author), "await-calm", *leading, f"{_crash(author)} {node}", "await-calm"]
    steps += [*leading, f"remove {_another(author)}", "await-writes 5", "await-calm"]
    return [*steps, *_removal(author), "await-calm", *_WRITES_AND_RESTART_OF_ALL]


def new_member(author: PlannedFaultAuthor) -> Steps:
    """A new node takes the place of one that runs, and another that of one which has died. Its
    peers must reach it as their leader too, and keep it in their snapshots.
    """
    node, other = author.victim, _another(author)
    steps = [f"replace {node}", *author.failover(), "await-writes 5", "await-calm"]
    steps += [*author.made_leader(node), "await-calm", f"kill {other}", *author.failover()]
    steps += [f"replace {other}", "await-writes 5", "await-calm"]
    return [*steps, *_snapshots_and_restart_of_all(author)]


def snapshot_without_a_member(author: PlannedFaultAuthor) -> Steps:
    """The snapshots lack the node, and only the log has its return when all restart. A member that
    can comes back as a new node, so the first members cannot stand in for the forgotten ones.
    """
    verb = "replace" if "replace" in author.scope.verbs else "remove"
    steps = [f"{verb} {author.victim}", *author.failover(), "await-writes 20", "await-members"]
    steps += [*maintenance_steps("others", author.scope.maintenance), "await-calm"]
    return [*steps, *_WRITES_AND_RESTART_OF_ALL[2:], *_snapshots_and_restart_of_all(author)]


def restore_to_new_nodes(author: PlannedFaultAuthor) -> Steps:
    """The backup may name the old members, and a later snapshot or start may bring them back."""
    steps = [*_backup(author), RESTORE_TO_NEW_NODES, "await-reads 10", "await-calm"]
    return [*steps, *_snapshots_and_restart_of_all(author)]


def wipe(author: PlannedFaultAuthor) -> Steps:
    """Even correct Raft may lose a write that the wiped node has helped to commit, unless the
    others have it too.
    """
    steps = ["await-writes 20", "await-agreement", f"wipe {author.victim}"]
    return [*steps, *author.made_leader("touched"), *_WRITES_AND_RESTART_OF_ALL]


def restore(author: PlannedFaultAuthor) -> Steps:
    """Clients read the restored data before they overwrite it."""
    return [*_backup(author), RESTORE_BACKUP, "await-reads 10", *_WRITES_AND_RESTART_OF_ALL]


def upgrade(author: PlannedFaultAuthor) -> Steps:
    """Only the new version may read what the old one has stored wrongly while it ran."""
    scope, steps = author.scope, ["await-writes 20"]
    if author.planned.target.is_cluster and scope.fails_over and "cut" in scope.verbs:
        steps += [*author.needing_snapshot(), "await-calm"]
    if "remove" in scope.verbs and scope.starts_in_parts:
        for node in (author.victim, _another(author)):
            steps += [f"remove {node}", *author.failover(), "await-writes 5", "await-calm"]
    steps += [*maintenance_steps("all", scope.maintenance), "await-writes 20"]
    return [*steps, *upgrade_steps(scope), *_WRITES_AND_RESTART_OF_ALL]


def downgrade(author: PlannedFaultAuthor) -> Steps:
    """The new version writes a log and a snapshot before the old one comes back."""
    scope = author.scope
    steps = [*upgrade_steps(scope), *maintenance_steps("all", scope.maintenance), "await-writes 20"]
    return [*steps, *["downgrade all"] * scope.upgrades, *_WRITES_AND_RESTART_OF_ALL]


def _backup(author: PlannedFaultAuthor) -> Steps:
    """Writes lie on both sides of the maintenance, so the backup needs snapshot and log."""
    steps = ["await-writes 20", *maintenance_steps("all", author.scope.maintenance)]
    return [*steps, "await-writes 20", f"save-backup {author.victim}", "await-writes 5"]


def _snapshots_and_restart_of_all(author: PlannedFaultAuthor) -> Steps:
    return [*maintenance_steps("all", author.scope.maintenance), *_WRITES_AND_RESTART_OF_ALL]


def _another(author: PlannedFaultAuthor) -> str:
    return next(node for node in author.scope.nodes if node != author.victim)


def _crash(author: PlannedFaultAuthor) -> str:
    return author.stop() if author.is_repeat else "kill"


def _removal(author: PlannedFaultAuthor) -> Steps:
    return [f"remove {author.victim}", *author.failover(), "await-writes 5"]


def _moment_of_a_join(author: PlannedFaultAuthor) -> str:
    """Nothing tells how far a joiner has come. With a slow disk, that takes about a second."""
    return f"sleep {author.pick(100, 300, 500, 700, 1000)}"


def _into_a_join(author: PlannedFaultAuthor) -> Steps:
    node = author.victim
    steps = [*_removal(author), f"burst {MISSED_OPERATIONS // 4}", f"restore {node}"]
    slow = f"slow-disk {node} {SYNC_DELAY_MS}"
    return [*steps, slow, f"await-start {node}", _moment_of_a_join(author)]


def _back_in_the_cluster(author: PlannedFaultAuthor) -> Steps:
    """What is wrong with the new member shows when it leads, or after a restart."""
    return ["await-calm", *author.made_leader(author.victim), *_WRITES_AND_RESTART_OF_ALL[2:]]
