"""Plain sentences for the findings of the reference cluster, Reprise's own Raft store: which
guarantee each broken invariant stands for, such as "synced writes must survive". Output and reports
show them before the details.

docs/reference-cluster.md#invariants has the exact rules. A new invariant needs a row here.
"""

from typing import Final

from reprise.harness.checkers.finding import STIMULUS, Finding
from reprise.harness.checkers.invariant_names import CODES, name_of

_OF_INVARIANTS: Final = {
    "replay-changes-nothing": "replays of an equal epoch must change nothing",
    "rollback-halts": "rollbacks must halt the replicas",
    "acknowledged-survives": "synced writes must survive",
    "collision-halts": "two writers with one short identity must halt the replicas",
    "rows-never-go-back": "a registered epoch must never be lost or lowered",
    "store-matches-applied-index": "a restarted store must hold all that it counts as applied",
    "replicas-agree": "replicas must have the same state after the same entry",
    "state-matches-log": "a replica's state must follow from the committed log",
    "no-entry-skipped": "replicas must apply every entry, and none beyond a halt",
    "no-unexpected-halt": "a replica must not halt at a good entry",
    "storage-fault-halts": "a replica must halt when its store fails",
    "requests-never-halt": "an admitted request must not halt the cluster",
    "durable-means-fsynced": "what a node calls durable must be fsynced",
    "epochs-never-repeat": "no epoch of a data key may be used twice",
    "values-encrypted": "values must be stored encrypted",
    "entries-encrypted": "log entries must be encrypted",
    "reads-match-versions": "a read must see the version of its timestamp",
    "keys-never-go-back": "a node's data keys and epochs must never go back",
    "snapshot-matches-state": "a snapshot must hold the state of its entry",
    "log-covers-applied-index": "snapshot and log must cover all that was applied",
    "entries-applied-once": "a store must not get an entry that it already has",
    "timestamps-increase": "commit timestamps must increase",
    "linearizability": "clients must see one order of all operations",
    "no-unexpected-failure": "a node must not fail without a cause",
    "cluster-recovers": "the cluster must recover once the faults are undone",
    "no-restart-loop": "a node must be able to start again",
    "votes-and-log-survive": "votes and acknowledged entries must survive a crash",
}
_OF_CHECKERS: Final = {
    "raft": "nodes must keep the rules of Raft",
    "isolation": "transactions must be isolated",
    "bank": "transfers must keep the total and the balances right",
    "causal": "reads must be causally consistent",
    "counter": "a counter must match its additions",
    "fenced-lock": "a lock must have one holder at a time",
    "long-fork": "readers must agree on the order of writes",
    "monotonic": "values must never go back",
    "session": "a session must see its own and earlier writes",
    "set": "a set must hold exactly what was added",
    "total-queue": "a queue must deliver what it has accepted",
    "unique-ids": "no identifier may be returned twice",
    "availability": "the cluster must serve again once the faults are undone",
}
"""For the rules that have no row above."""

SYNCED_WRITES: Final = "synced writes survived"
"""The text of that guarantee's tick."""
LOSSES: Final = frozenset(
    {"persistence", CODES["votes-and-log-survive"], CODES["acknowledged-survives"]}
)
"""The rules that are broken if something synced is gone."""
GUARANTEE_OF_RULE: Final = dict.fromkeys((*LOSSES, "commit by quorum"), SYNCED_WRITES)
"""Rules that break that tick, whichever checker reports them. What a leader commits is
acknowledged, so a majority must have it on disk.
"""

_DEEDS: Final = {
    "noop_entry": "applied an empty entry",
    "configuration": "changed the membership",
    "kv": "wrote a value",
    "lease": "changed a lease",
    "rejected": "rejected the request",
    "insert": "inserted the row",
    "advance": "advanced the row",
    "noop": "changed nothing",
    "noop_older": "ignored the older epoch",
    "keys": "changed its keys",
    "skipped": "skipped the entry",
    "halt": "halted",
}


def deed(decision: str) -> str:
    """Return an `Applied.decision` as words that can follow a node, or "it should have"."""
    return _DEEDS.get(decision, decision)


def meaning_of(checker: str, found: Finding) -> str:
    """Return the rule that a finding has broken; ``""`` for a checker that is not ours."""
    if found.invariant == STIMULUS:
        return ""
    is_older = found.get("epoch_entry", 0) < found.get("epoch_row", 0)
    if is_older and name_of(found.invariant) == "replay-changes-nothing":
        return "replays of an older epoch must change nothing"
    return _OF_INVARIANTS.get(name_of(found.invariant)) or _OF_CHECKERS.get(checker, "")
