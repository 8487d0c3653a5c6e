"""All seeded bugs by id: the deliberate mistakes that a run can switch on in the reference cluster,
to show that the checkers find them. Add a new module of bugs to `_ALL`.
"""

from reprise.cluster.reference.bugs import (
    apply_bugs,
    commit_bugs,
    disk_bugs,
    early_bugs,
    election_bugs,
    group_bugs,
    key_bugs,
    kv_bugs,
    raft_bugs,
    read_bugs,
    registry_bugs,
    snapshot_bugs,
    version_bugs,
)
from reprise.cluster.reference.bugs.bug import Bug
from reprise.cluster.reference.bugs.pending import PENDING
from reprise.cluster.reference.machine.components import Components

__all__ = ["CATALOGUE", "PENDING", "UnknownBug", "get", "node_parts"]

_ALL: tuple[Bug, ...] = (
    *registry_bugs.BUGS,
    *raft_bugs.BUGS,
    *election_bugs.BUGS,
    *commit_bugs.BUGS,
    *apply_bugs.BUGS,
    *read_bugs.BUGS,
    *disk_bugs.BUGS,
    *snapshot_bugs.BUGS,
    *kv_bugs.BUGS,
    *early_bugs.BUGS,
    *key_bugs.BUGS,
    *group_bugs.BUGS,
    *version_bugs.BUGS,
)

CATALOGUE: dict[str, Bug] = {bug.id: bug for bug in _ALL}

assert len(CATALOGUE) == len(_ALL), "two bugs share an id"


class UnknownBug(ValueError):
    """No bug has this id; the message lists the existing ones."""


def get(bug_id: str) -> Bug:
    """Return the bug with the id `bug_id`. Raises UnknownBug."""
    bug = CATALOGUE.get(bug_id)
    if bug is None:
        raise UnknownBug(f"no bug {bug_id!r}; there are {', '.join(CATALOGUE)}")
    return bug


def node_parts(bug_id: str, compat: str) -> Components:
    """Return the parts of a node with data keys: with the bug `bug_id`, if any, and with the rules
    of elastickv if `compat` is ``original``. Raises UnknownBug.
    """
    parts = key_bugs.original_parts() if compat == "original" else Components()
    return get(bug_id).planted_in(parts) if bug_id else parts
