"""Checks the four session guarantees if the client reports version numbers (Terry et al. 1994).

Operations: ``write`` and ``read``, completed with the number of the version written or read, or
[key, number] with several registers; greater numbers are newer. Each guarantee compares it with
earlier operations of the session on the same key:

* *read-your-writes*: a read returns no older version than the session wrote;
* *monotonic-reads*: a read returns no older version than the session read;
* *monotonic-writes*: a write creates a newer version than the session wrote;
* *writes-follow-reads*: a write creates a newer version than the session read.

A version that two writes created is *duplicated*. A write that did not end ok reports no version
and is ignored.
"""

from collections import Counter
from typing import Any

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.paired import Paired, paired, shown
from reprise.harness.history.values import frozen

_RULES = {
    ("read", "write"): ("read-your-writes", "read version {1} after the session wrote {0}"),
    ("read", "read"): ("monotonic-reads", "read version {1} after the session read {0}"),
    ("write", "write"): ("monotonic-writes", "wrote version {1} after the session wrote {0}"),
    ("write", "read"): ("writes-follow-reads", "wrote version {1} after the session read {0}"),
}
"""(operation, earlier operation) -> guarantee, and message if it is violated."""


class SessionVersions:
    """Checks session guarantees by version numbers; see the module."""

    name = "session"
    traits = Traits(
        ticks=(
            Tick(
                "sessions kept their guarantees",
                "{session_accesses:operation}",
                counter="session_accesses",
            ),
        )
    )

    def __init__(self, *, keyed: bool = False) -> None:
        """`keyed`: values are [key, version]."""
        self._keyed = keyed

    def check(self, run: Run) -> Verdict:
        """Return the verdict.

        Facts: ``session_accesses``, ``session_compared``, ``session_broken`` (guarantee ->
        violations).
        """
        newest: dict[Any, tuple[int, Paired]] = {}
        writers: dict[Any, Paired] = {}
        evidence: list[dict[str, Any]] = []
        accesses = compared = 0
        for operation in paired(run.history):
            if not operation.ok:
                continue
            accesses += 1
            key, version = operation.result if self._keyed else (None, operation.result)
            register = frozen(key)
            if operation.f == "write":
                writer = writers.setdefault((register, version), operation)
                if writer is not operation:
                    what = f"version {version}{_of(key)} was written twice"
                    evidence.append(
                        finding(self.name, "duplicated", what, **shown(writer, operation))
                    )
            for before in ("write", "read"):
                known = newest.get((operation.process, register, before))
                if known is None:
                    continue
                compared += 1
                newer = version > known[0] or (operation.f == "read" and version == known[0])
                if not newer:
                    evidence.append(self._broken(operation, key, version, before, known))
            last = newest.get((operation.process, register, operation.f))
            if last is None or version > last[0]:
                newest[operation.process, register, operation.f] = (version, operation)
        broken = Counter(found["invariant"] for found in evidence)
        facts = {
            "session_accesses": accesses,
            "session_compared": compared,
            "session_broken": dict(broken),
        }
        idle = "" if compared else "no session accessed a key twice"
        return concluded(self.name, facts, evidence, idle=idle)

    def _broken(
        self, operation: Paired, key: Any, version: int, before: str, known: tuple[int, Paired]
    ) -> dict[str, Any]:
        """Return the finding for a violated guarantee."""
        name, message = _RULES[operation.f, before]
        what = f"process {operation.process} {message.format(known[0], version)}{_of(key)}"
        return finding(self.name, name, what, **shown(known[1], operation))


def _of(key: Any) -> str:
    return "" if key is None else f" of {key!r}"
