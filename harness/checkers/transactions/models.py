"""The table of consistency models: what each implies and forbids, with aliases and sources.

Edit this table to add a model. Each row names the next weaker models and the anomalies that the
model forbids in addition to theirs; weaker models come first. `lattice` computes what follows from
the table, and says which anomalies are special cases of others. Names are Elle's where Elle has
one; ``PL-`` names are Adya's.

Sources, by the short names used in the rows:

* Adya: *Weak Consistency*, 1999. Bailis: *Highly Available Transactions*, 2013. Berenson: *A
  Critique of ANSI SQL*, 1995.
* Cerone: Cerone, Bernardi & Gotsman, *A Framework for Transactional Consistency Models*, 2015;
  Cerone-SI: Cerone & Gotsman, *Analysing Snapshot Isolation*, 2018 (dependency graphs of snapshot
  isolation and of parallel snapshot isolation); Cerone-laws: Cerone, Gotsman & Yang, *Algebraic
  Laws for Weak Consistency*, 2017 (graphs of prefix consistency).
* Biswas: Biswas & Enea, *On the Complexity of Checking Transactional Consistency*, 2019 (sessions
  are part of visibility).
* Daudjee: Daudjee & Salem, *Lazy Database Replication with Snapshot Isolation*, 2006. ROLA: Liu et
  al., 2018.
* Elle: Kingsbury & Alvaro, 2020, for generalisations of Elle's own anomalies.
"""

import msgspec


class ConsistencyModel(msgspec.Struct, frozen=True):
    """A consistency model, the next weaker models, what it forbids beyond them, and the source of
    both.
    """

    name: str
    weaker: tuple[str, ...]
    forbids: tuple[str, ...]
    source: str


MODELS = (
    ConsistencyModel(
        "read-uncommitted",
        (),
        ("G0", "duplicate-elements", "cyclic-versions", "phantom"),
        "Adya; Elle",
    ),
    ConsistencyModel("read-committed", ("read-uncommitted",), ("G1a", "G1b", "G1c"), "Adya"),
    ConsistencyModel("monotonic-view", ("read-committed",), ("G-monotonic",), "Adya"),
    ConsistencyModel("monotonic-snapshot-read", ("read-committed",), (), "Adya"),
    ConsistencyModel(
        "monotonic-atomic-view",
        ("read-committed",),
        ("monotonic-atomic-view-cycle",),
        "Bailis; Biswas",
    ),
    ConsistencyModel("cursor-stability", ("read-committed",), ("G-cursor",), "Adya"),
    ConsistencyModel(
        "consistent-view", ("cursor-stability", "monotonic-view"), ("G-single",), "Adya"
    ),
    ConsistencyModel("forward-consistent-view", ("consistent-view",), ("GSIb",), "Adya"),
    ConsistencyModel(
        "read-atomic",
        ("monotonic-atomic-view",),
        ("internal", "future-read", "read-atomic-cycle"),
        "Cerone",
    ),
    ConsistencyModel("update-atomic", ("read-atomic",), ("lost-update",), "ROLA"),
    ConsistencyModel("causal-cerone", ("read-atomic",), ("causal-cycle",), "Cerone; Biswas"),
    ConsistencyModel("prefix", ("causal-cerone",), ("prefix-cycle",), "Cerone; Cerone-laws"),
    ConsistencyModel(
        "parallel-snapshot-isolation",
        ("causal-cerone", "update-atomic"),
        ("G-single",),
        "Cerone; Cerone-SI",
    ),
    ConsistencyModel(
        "repeatable-read",
        ("cursor-stability", "monotonic-atomic-view"),
        ("G2-item", "internal"),
        "Adya; Bailis",
    ),
    ConsistencyModel(
        "snapshot-isolation",
        (
            "forward-consistent-view",
            "monotonic-snapshot-read",
            "parallel-snapshot-isolation",
            "prefix",
        ),
        ("GSIa", "GSIb", "G-nonadjacent"),
        "Adya; Bailis; Cerone-SI",
    ),
    ConsistencyModel("update-serializable", ("forward-consistent-view",), ("G-update",), "Adya"),
    ConsistencyModel(
        "serializable",
        ("repeatable-read", "snapshot-isolation", "update-serializable"),
        ("G2",),
        "Adya; Bailis; Cerone",
    ),
    ConsistencyModel(
        "strong-session-read-uncommitted", ("read-uncommitted",), ("G0-process",), "Elle"
    ),
    ConsistencyModel(
        "strong-session-read-committed",
        ("read-committed", "strong-session-read-uncommitted"),
        ("G1c-process",),
        "Elle",
    ),
    ConsistencyModel(
        "strong-session-read-atomic",
        ("read-atomic", "strong-session-read-committed"),
        ("read-atomic-cycle-process",),
        "Biswas",
    ),
    ConsistencyModel(
        "strong-session-causal-cerone",
        ("causal-cerone", "strong-session-read-atomic"),
        ("causal-cycle-process",),
        "Biswas",
    ),
    ConsistencyModel(
        "strong-session-prefix",
        ("prefix", "strong-session-causal-cerone"),
        ("prefix-cycle-process",),
        "Biswas; Cerone-laws",
    ),
    ConsistencyModel(
        "strong-session-parallel-snapshot-isolation",
        ("parallel-snapshot-isolation", "strong-session-causal-cerone"),
        ("G-single-process",),
        "Cerone-SI",
    ),
    ConsistencyModel(
        "strong-session-snapshot-isolation",
        (
            "snapshot-isolation",
            "strong-session-parallel-snapshot-isolation",
            "strong-session-prefix",
        ),
        ("GSIa-process", "GSIb-process", "G-nonadjacent-process"),
        "Daudjee; Cerone-SI",
    ),
    ConsistencyModel(
        "strong-session-serializable",
        ("serializable", "strong-session-snapshot-isolation"),
        ("G2-process",),
        "Daudjee",
    ),
    ConsistencyModel(
        "strong-read-uncommitted", ("strong-session-read-uncommitted",), ("G0-realtime",), "Elle"
    ),
    ConsistencyModel(
        "strong-read-committed",
        ("strong-session-read-committed", "strong-read-uncommitted"),
        ("G1c-realtime",),
        "Elle",
    ),
    ConsistencyModel(
        "strong-snapshot-isolation",
        ("strong-session-snapshot-isolation", "strong-read-committed"),
        ("GSIa-realtime", "GSIb-realtime", "G-nonadjacent-realtime"),
        "Daudjee; Elle",
    ),
    ConsistencyModel(
        "strict-serializable",
        ("strong-session-serializable", "strong-snapshot-isolation"),
        ("G2-realtime",),
        "Adya",
    ),
)
"""All models, weakest first."""

ALIASES = {
    "PL-1": "read-uncommitted",
    "PL-2": "read-committed",
    "PL-2+": "consistent-view",
    "PL-2.99": "repeatable-read",
    "PL-2L": "monotonic-view",
    "PL-3": "serializable",
    "PL-3U": "update-serializable",
    "PL-CS": "cursor-stability",
    "PL-FCV": "forward-consistent-view",
    "PL-MSR": "monotonic-snapshot-read",
    "PL-SI": "snapshot-isolation",
    "PL-SS": "strict-serializable",
    "ROLA": "update-atomic",
    "causal": "strong-session-causal-cerone",
    "conflict-serializable": "serializable",
    "strong-PL-1": "strong-read-uncommitted",
    "strong-PL-2": "strong-read-committed",
    "strong-serializable": "strict-serializable",
    "strong-session-PL-1": "strong-session-read-uncommitted",
    "strong-session-PL-2": "strong-session-read-committed",
}
"""Alias -> name of the model in `MODELS`."""

_SINGLE_OPERATIONS = "it speaks of single reads and writes, not of transactions: use --model"
INSTEAD = {
    "linearizable": "for transactions use strict-serializable; for single operations --model with "
    "the kind of object, such as register, queue or set",
    "sequential": "for transactions use strong-session-serializable",
    "PRAM": f"{_SINGLE_OPERATIONS} session-guarantees",
    "read-your-writes": f"{_SINGLE_OPERATIONS} read-your-writes",
    "monotonic-reads": f"{_SINGLE_OPERATIONS} monotonic-reads",
    "monotonic-writes": f"{_SINGLE_OPERATIONS} monotonic-writes",
    "writes-follow-reads": f"{_SINGLE_OPERATIONS} writes-follow-reads",
    "view-serializable": "use serializable, which is slightly stronger",
    "1SR": "use serializable",
    "strict-1SR": "use strict-serializable",
    "session-serializable": "use strong-session-serializable",
}
"""Models of Elle that cannot be checked -> what to use."""
