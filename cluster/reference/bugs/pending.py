"""A list of known bugs of other systems that cannot yet be *seeded* in the reference cluster, that
is, switched on as deliberate mistakes for the checkers to find. Each says what is missing. Data
only.
"""

from reprise.cluster.reference.bugs.bug import PendingBug

_MIXED = "runs in which nodes differ in their settings"
_DESIGN = "design and history of the public writer registry"

PENDING: tuple[PendingBug, ...] = tuple(
    PendingBug(id=bug_id, title=title, source=source, waits_for=waits_for)
    for bug_id, title, source, waits_for in (
        (
            "B-S3",
            "groups stay open when a later one fails to open",
            _DESIGN,
            "another bug: HZ-28 is the same mistake",
        ),
        (
            "B-S9",
            "the gate of administrative requests forgets one of its conditions",
            _DESIGN,
            _MIXED,
        ),
        ("B-S12", "replicas without a key meet a bootstrap", _DESIGN, _MIXED),
        (
            "P6",
            "a second bootstrap with other bytes overwrites the keys",
            _DESIGN,
            "another bug: P5 is the same mistake with other ids",
        ),
        (
            "P7",
            "the sidecar's flag is written before the proposer's row",
            _DESIGN,
            (
                "another order: the store decides here, "
                "so a crash between row and sidecar does no harm"
            ),
        ),
        (
            "P9",
            "a node refuses to start after every ordinary restart",
            _DESIGN,
            "the guard that had this mistake: here the store tells whether a sidecar is old",
        ),
        (
            "P11",
            "the check for a stale key runs before an active cutover",
            _DESIGN,
            (
                "another bug: what is encrypted follows from the sidecar here, "
                "not from the order of checks"
            ),
        ),
        (
            "P23",
            "a rollback in the part of the log not replayed yet is missed",
            _DESIGN,
            "random damage to single files, which only exact faults have",
        ),
        (
            "P26",
            "a nonce counter wraps to zero",
            _DESIGN,
            "runs of 2**64 values; a unit test has the counter",
        ),
        (
            "P27-P33",
            "writes before, after or without the node's own registration",
            _DESIGN,
            "a checker that compares each encrypted value with the registered epoch",
        ),
        (
            "P37-P39",
            "proposals bypass the barrier of a cutover",
            _DESIGN,
            "another bug: HZ-26 is the same mistake",
        ),
        (
            "P47",
            "a replayed write conflicts with its own effect",
            _DESIGN,
            "transactions that begin at an earlier timestamp than they commit",
        ),
        (
            "P49",
            "rows of the writer registry are taken for versions of values",
            _DESIGN,
            "another layout: here a prefix tells versions from other rows",
        ),
        (
            "P61",
            "only the first group renews the ceiling of the clock, so writes to others fail",
            _DESIGN,
            "a checker of the availability of each group",
        ),
        (
            "HZ-23",
            "a store failure on a follower becomes a response that is never read",
            _DESIGN,
            "here a store accepts nothing after its first failure, so no later batch can hide it",
        ),
        (
            "R-A10",
            "the commit index is durable before the log",
            "PySyncObj #197; TiKV #4560",
            "commit index and log are records of one file here, in order",
        ),
        (
            "R-C5",
            "a second incoming snapshot removes the file of the first",
            "etcd #18055, #20133",
            "one install at a time here, within one step",
        ),
        (
            "R-C9",
            "a file is replaced while a snapshot is read",
            "etcd #20271",
            "the store is never rewritten in place",
        ),
        (
            "R-C10",
            "a snapshot is loaded without checking its checksum",
            "NATS #7556",
            "checkers of how a node handles deliberately damaged files",
        ),
        (
            "P48",
            "an error while reading a snapshot is treated as a missing snapshot",
            _DESIGN,
            "disks that fail while a node starts",
        ),
        (
            "R-D6",
            "an append that conflicts with a committed entry is accepted",
            "redisraft #53",
            "another bug: alone, this missing assertion changes nothing",
        ),
        (
            "R-D16",
            "a timeout is reported as a definite failure",
            "jepsen #596",
            "a mistake of clients, not of nodes: unit tests cover the client",
        ),
        (
            "R-E3",
            "a node returns under its old name with an empty log",
            "RethinkDB 2.2.3 (Jepsen 2016)",
            "outside the fault model: names are never reused here",
        ),
        (
            "R-F3",
            "a write goes to the wrong location on disk",
            "TigerBeetle's fault model",
            "nothing in a node: the fault `misdirect` does it",
        ),
        (
            "R-F4",
            "a full pipe of log lines blocks the node",
            "etcd #22214",
            "real processes that log to a pipe: here they log to files",
        ),
        (
            "R-F5",
            "a late reply ends a paused process",
            "etcd #14891",
            "real processes with a client library between nodes",
        ),
    )
)
