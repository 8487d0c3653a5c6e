"""For each guarantee that a checker can confirm, the sentence that says what went wrong if it is
broken.

A *tick* is the line that a passing run shows for a guarantee. Its text is the key of the table, so
that stored runs of every release get these sentences. A new tick needs a row here.
"""

from typing import Final

_OF_TICKS: Final = {
    "a majority served": "a majority of the nodes did not serve",
    "acknowledged elements survived": "the set did not hold what was added",
    "acknowledged messages arrived": "the queue did not deliver what it had accepted",
    "all nodes held the same in the end": "the nodes held different data in the end",
    "backups restored": "a backup was not restored",
    "crash states recovered": "a crash state did not recover",
    "fencing tokens only grew": "a fencing token did not grow",
    "jobs: every acknowledged job takes effect": "an acknowledged job had no effect",
    "jobs: no job is invented": "a job that nobody had submitted took effect",
    "jobs: no job takes effect twice": "a job took effect twice",
    "leases ran out": "a lease did not run out",
    "lists of members agreed": "a list of members was wrong",
    "no epoch of a data key was used twice": "an epoch of a data key was used twice",
    "no identifier was returned twice": "an identifier was returned twice",
    "no write was lost; reads may be stale": "a write was lost",
    "nodes came back from a wiped disk": "a node did not come back from a wiped disk",
    "nodes came back from an old disk": "a node did not come back from an old disk",
    "overwrites and deletes lasted": "an overwrite or a delete did not last",
    "readers agreed on the order of writes": "readers saw writes in different orders",
    "reads of the counter matched its additions": "the counter did not match its additions",
    "reads saw the version of their timestamp": "a read saw the wrong version",
    "repeated requests changed nothing": "a request did not take effect exactly once",
    "replays changed nothing": "a replay changed the state of a node",
    "replays of an equal epoch changed nothing": "a replay of an equal epoch had an effect",
    "replays of an older epoch changed nothing": "a replay of an older epoch had an effect",
    "replicas agreed": "replicas held different data",
    "revisions were unique and rose": "a revision came twice or went back",
    "rollbacks halted the node": "a rollback did not halt the node as it should",
    "rollbacks halted the replica": "a rollback did not halt a replica",
    "sessions kept their guarantees": "a session broke its guarantees",
    "synced writes survived": "synced writes were not kept safe",
    "test commands succeeded": "a test command failed",
    "the data was read back after the faults": "the data could not be read after the faults",
    "the events kept Raft's rules": "a node broke a rule of Raft",
    "the history was causally consistent": "the history was not causally consistent",
    "the history was linearizable": "the history was not linearizable",
    "the last balances followed from the transfers": "the balances did not match the transfers",
    "the program's assertions held": "an assertion of the program failed",
    "the total of all accounts stayed the same": "the total of all accounts changed",
    "values never went back": "a value went back",
    "watchers got every change once and in order": "a watcher got wrong changes",
    "wipes halted the node": "a wiped disk did not halt the node as it should",
    "writes with old tokens were refused": "a write with an old token was accepted",
}
_OF_ISOLATION: Final = "transactions were "

OF_PROMISES: Final = {
    "nodes": ("a node must not fail", "a node failed"),
    "recovery": ("each node must come back", "a node did not come back"),
    "progress": ("the system must serve again", "the system did not serve again"),
}
"""The rule and the failure for a checker that has no tick, by its kind of promise."""


def failure_of(guarantee: str, checker: str) -> str:
    """Return what has gone wrong if a finding of `checker` breaks this `guarantee`."""
    if guarantee.startswith(_OF_ISOLATION):
        return f"{_OF_ISOLATION}not {guarantee.removeprefix(_OF_ISOLATION)}"
    return _OF_TICKS.get(guarantee, f"a rule of “{checker}” was broken")
