"""The names of invariants. docs/reference-cluster.md#invariants states their rules.

Checkers, output and pages use the names; stored findings have the short codes.
An invariant without a code, such as ``G1c``, is stored and shown as it is, and needs no row here.
"""

import re
from typing import Final

NAMES: Final = {
    "I1": "replay-changes-nothing",
    "I2": "rollback-halts",
    "I3": "collision-halts",
    "I4": "rows-never-go-back",
    "I5": "store-matches-applied-index",
    "I6": "replicas-agree",
    "I7": "state-matches-log",
    "I8": "no-entry-skipped",
    "I9": "no-unexpected-halt",
    "I10": "storage-fault-halts",
    "I11": "requests-never-halt",
    "I12": "durable-means-fsynced",
    "I13": "epochs-never-repeat",
    "I15": "values-encrypted",
    "I16": "entries-encrypted",
    "I17": "reads-match-versions",
    "I22": "acknowledged-survives",
    "I24": "keys-never-go-back",
    "I25": "snapshot-matches-state",
    "I26": "log-covers-applied-index",
    "I27": "entries-applied-once",
    "I28": "timestamps-increase",
    "I32": "linearizability",
    "L1": "no-unexpected-failure",
    "L3": "cluster-recovers",
    "L4": "no-restart-loop",
    "D5": "votes-and-log-survive",
}
CODES: Final = {name: code for code, name in NAMES.items()}

PERSISTENCE: Final = "persistence"
"""The rule of Raft that a node keeps its term, its vote and what it has acknowledged."""

DURABLE_WRITES: Final = {
    "D1": "the registry row",
    "D2": "the file of data keys",
    "D3": "the applied batch",
    "D4": "the applied index",
    "D5": "the Raft log",
    "D6": "the snapshot file",
    "D7": "the snapshot record",
    "D8": "the membership file",
    "D9": "the replaced store",
}
"""The ``durable_id`` of a trace event or finding -> what a node of the reference cluster claimed to
be durable.
"""

_IN_FINDING: Final = re.compile(
    r"(?<=as durable \()D\d(?=\))|(?<=[wT]here )D\d(?= must be durable)"
)


def name_of(invariant: str) -> str:
    """Return the name for the ``invariant`` of a stored finding."""
    return NAMES.get(invariant, invariant)


def named_finding(what: str) -> str:
    """Return the stored text of a finding with words for the durable write that it names."""
    return _IN_FINDING.sub(lambda code: DURABLE_WRITES.get(code[0], code[0]), what)


def writer_name(identity: int) -> str:
    """Return how findings and pages name a writer: by the last six hex digits of its identity."""
    return f"writer {identity & 0xFFFFFF:06x}"
