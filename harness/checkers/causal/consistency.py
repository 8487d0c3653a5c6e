"""The checker of causal consistency, at three levels.

* ``causal_consistency_patterns``: the causal past explains every read.
* ``convergence``: also, all replicas agree on one order of conflicting writes.
* ``check_causal_memory``: consistency, and each session sees all writes in one order.

Convergence and memory do not imply each other. If a value was written twice to a register, it is
unknown which write a read saw; such reads are ignored, and without a violation the verdict is
unknown.
"""

from collections import Counter, deque
from itertools import pairwise
from typing import Any, Literal

from reprise.harness.checkers.causal.accesses import AMBIGUOUS, Accesses, accesses_of
from reprise.harness.checkers.causal.memory import PASSED_MAX, check_causal_memory
from reprise.harness.checkers.causal.patterns import (
    Pattern,
    causal_consistency_patterns,
    conflict_cycle,
)
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import EVIDENCE_MAX, finding
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.paired import paired, shown

Level = Literal["consistency", "convergence", "memory"]

EXPLAINED_MAX = 8
"""Findings that show the path between their accesses; each needs a search through the history."""

STEPS_SHOWN_MAX = 12


class CausalConsistency:
    """Checks causal consistency at one level; see the module."""

    name = "causal"
    traits = Traits(
        ticks=(
            Tick(
                "the history was causally consistent",
                "{causal_accesses:operation}",
                counter="causal_accesses",
            ),
        )
    )

    def __init__(
        self, level: Level = "consistency", *, keyed: bool = False, passed_max: int = PASSED_MAX
    ) -> None:
        """`keyed`: values are [key, value]; `passed_max`: budget of the level
        ``check_causal_memory``.
        """
        self._level = level
        self._keyed = keyed
        self._passed_max = passed_max

    def check(self, run: Run) -> Verdict:
        """Return the verdict.

        Facts: ``causal_accesses``, ``causal_sessions``, ``causal_patterns`` (name -> count).
        """
        accesses = accesses_of(paired(run.history), keyed=self._keyed)
        patterns, clocks, overtaken = causal_consistency_patterns(accesses)
        sessions_open = 0
        if clocks is not None and overtaken is not None:
            if self._level == "convergence":
                patterns += conflict_cycle(accesses, clocks, overtaken)
            elif self._level == "memory":
                found = check_causal_memory(accesses, self._passed_max)
                patterns += found.patterns
                sessions_open = found.sessions_open
        facts = {
            "causal_accesses": len(accesses),
            "causal_sessions": len(set(accesses.session)),
            "causal_patterns": dict(Counter(pattern.name for pattern in patterns)),
        }
        evidence = [
            self._finding(accesses, pattern, explained=index < EXPLAINED_MAX)
            for index, pattern in enumerate(patterns[:EVIDENCE_MAX])
        ]
        if evidence:
            return Verdict(valid=False, facts=facts, evidence=evidence)
        ambiguous = [access for access, saw in enumerate(accesses.saw) if saw == AMBIGUOUS]
        if ambiguous:
            read = accesses.words(ambiguous[0])
            what = f"several writes wrote the value of {read}: unknown which one it saw"
            evidence.append(finding(self.name, "ambiguous-writes", what))
        if sessions_open:
            what = f"{sessions_open:,} of {facts['causal_sessions']:,} sessions were not checked"
            evidence.append(finding(self.name, "out-of-budget", what))
        if not any(saw >= 0 for saw in accesses.saw):
            evidence.append(finding(self.name, "stimulus", "no read is known to have seen a write"))
        return Verdict(valid="unknown" if evidence else True, facts=facts, evidence=evidence)

    def _finding(self, accesses: Accesses, pattern: Pattern, *, explained: bool) -> dict[str, Any]:
        """Return the finding for a pattern; `explained` adds the path between its accesses."""
        names = [accesses.words(access) for access in pattern.accesses]
        if pattern.name == "ThinAirRead":
            lines = [accesses.unwritten(pattern.accesses[0])]
        else:
            lines = [_SENTENCES[pattern.name].format(*names)]
        if len(pattern.accesses) > 1 and explained:
            cyclic = pattern.name.startswith("Cyclic")
            ends = [*pattern.accesses, pattern.accesses[0]] if cyclic else list(pattern.accesses)
            for first, second in pairwise(ends):
                lines += _path(accesses, first, second)
        operations = [accesses.operations[access] for access in pattern.accesses]
        return finding(self.name, pattern.name, "\n".join(lines), **shown(*operations))


_SENTENCES = {
    "CyclicCO": "{0} is in its own causal past",
    "WriteCOInitRead": "{1} returned the initial value, although {0} is in its causal past",
    "WriteCORead": "{2} saw {0}, although the newer {1} is in its causal past",
    "CyclicCF": "no order of conflicting writes fits the reads; it would put {0} before itself",
    "CyclicHB": "a session saw writes in two orders; together they put {0} before itself",
    "WriteHBInitRead": "{1} returned the initial value, although {0} precedes it for its session",
}


def _path(accesses: Accesses, first: int, second: int) -> list[str]:
    """Return why `first` precedes `second`: steps within sessions and from write to read."""
    next_access: dict[int, int] = {}
    waiting = deque([second])
    while waiting and first not in next_access:
        access = waiting.popleft()
        for before in accesses.before(access):
            if before not in next_access:
                next_access[before] = access
                waiting.append(before)
    if first not in next_access:
        earlier, later = accesses.words(first), accesses.words(second)
        return [f"{earlier} must precede {later}, which a read saw instead"]
    steps, access = [], first
    while access != second:
        following = next_access[access]
        seen = accesses.saw[following] == access
        why = "was seen by" if seen else "was followed in the same process by"
        steps.append(f"{accesses.words(access)} {why} {accesses.words(following)}")
        access = following
    if len(steps) > STEPS_SHOWN_MAX:
        steps = [*steps[:STEPS_SHOWN_MAX], f"and {len(steps) - STEPS_SHOWN_MAX} more steps"]
    return steps
