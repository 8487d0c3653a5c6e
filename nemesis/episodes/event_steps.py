"""Write the episodes that crash nodes just after a Raft event which they print. Pure.

Most kinds of event come with each write. The others need a cause first, such as an election.
"""

from __future__ import annotations

from typing import Final

from reprise.harness.planned_fault_names import EventSite
from reprise.nemesis.episodes.planned_fault_steps import (
    BACKLOG,
    CATCH_UP_MS,
    MISSED_OPERATIONS,
    SITE_MS,
    PlannedFaultAuthor,
    maintenance_steps,
)
from reprise.nemesis.episodes.schedule import Steps
from reprise.nemesis.episodes.steps import EIO

UNDER_LOAD_MS: Final = 3000
AFTER_OUTAGE_MS: Final = 15_000
"""How long an event may take that comes with the load, and one that needs a start or an election.
"""
STEPS_AFTER_START: Final = (1, 3, 5, 8, 12, 18)
"""Replacing a file takes about five operations on the disk. A node that returns does that for its
term, then for the snapshot, and then for its log.
"""
FAILED_INSTALLS: Final = 3
"""An install may write a file each for the snapshot, the state and the log."""


def crash_after_event(author: PlannedFaultAuthor, how: str) -> Steps:
    """Bring about the event of the planned fault, after which a node gets a ``kill`` or loses its
    ``power``.
    """
    site = author.planned.site
    assert isinstance(site, EventSite)
    return _WITH_A_CAUSE.get(site.kind, _under_load)(author, how, site.kind)


def interrupted_installs(author: PlannedFaultAuthor) -> Steps:
    """A node that needs a snapshot is started again and again, and gets further each time. What it
    has left behind must not spoil its next install either.
    """
    node, how = author.victim, author.stop() if author.is_repeat else "kill"
    shift = author.pick(0, 1, 2) if author.is_repeat else 0
    steps = author.needing_snapshot("kill")
    for count in STEPS_AFTER_START:
        steps += [f"arm-event {node} {how} started {count + shift}", f"restore {node}"]
        steps += [f"await-ready {node}", f"await-crash {CATCH_UP_MS}", f"kill {node}"]
    return [*steps, "await-calm", *author.needing_snapshot("kill"), *_failed_installs(author)]


def _failed_installs(author: PlannedFaultAuthor) -> Steps:
    """An install mostly writes the same files as the maintenance before it. They fail in turn."""
    if not (author.scope.maintenance and {"arm-error", "power"} <= {*author.scope.verbs}):
        return []
    steps = []
    for _ in range(FAILED_INSTALLS):
        phase = author.pick(*author.scope.maintenance)
        steps += [f"arm-error touched {EIO} {phase} {author.seed()}", "rejoin touched"]
        steps += [f"await-error {CATCH_UP_MS}", "power touched", "heal-disk touched"]
    return steps


def _under_load(author: PlannedFaultAuthor, how: str, kind: str) -> Steps:
    """A store may print a kind only at its leader, or only at followers. And if all nodes crash, no
    peer repairs what one of them has lost.
    """
    role = author.pick("all", "leader", "follower") if author.is_repeat else "all"
    return [f"burst {BACKLOG}", f"arm-event {role} {how} {kind}", f"await-crash {UNDER_LOAD_MS}"]


def _in_start(author: PlannedFaultAuthor, how: str, kind: str) -> Steps:
    role = author.pick("all", "leader", "follower") if author.is_repeat else "follower"
    return [f"burst {BACKLOG}", f"{how} {role}", *_on_return(how, kind)]


def _in_election(author: PlannedFaultAuthor, how: str, kind: str) -> Steps:
    """Any of the others may win. But if all were to crash at their votes, the first candidate would
    do so before anybody has voted for it.
    """
    if not (author.scope.fails_over and author.scope.tells_leader):
        return [f"{how} all", *_on_return(how, kind)]
    lost, wait = f"{how} leader", f"await-crash {AFTER_OUTAGE_MS}"
    if kind == "leader":
        # On a busy machine the election may be over before a later step could arm the others.
        return [f"arm-event all {how} {kind}", lost, wait]
    return [f"arm-event follower {how} {kind}", lost, wait]


def _in_snapshot(author: PlannedFaultAuthor, how: str, kind: str) -> Steps:
    """The last operation is not awaited, since it may hang once the peers are down."""
    asked = maintenance_steps("all", author.scope.maintenance)[:-1]
    steps = [f"burst {BACKLOG}", f"arm-event all {how} {kind}", *asked]
    return [*steps, f"burst {MISSED_OPERATIONS}", f"await-crash {SITE_MS}"]


def _in_install(author: PlannedFaultAuthor, how: str, kind: str) -> Steps:
    absence = author.needing_snapshot("cut" if "cut" in author.scope.verbs else how)
    return [*absence, *_on_return(how, kind)]


def _on_return(how: str, kind: str) -> Steps:
    return [f"arm-event touched {how} {kind}", "restore touched", f"await-crash {AFTER_OUTAGE_MS}"]


_WITH_A_CAUSE: Final = {
    "started": _in_start,
    "voted": _in_election,
    "leader": _in_election,
    "snapshot": _in_snapshot,
    "installed": _in_install,
}
