"""A wrapper for the checkers of a system with several stores, such as a database and a cache: each
checker sees only the history of one store.

They are named like ``redis/linearizable``. So each store has its own lines in the verdict and its
own bugs, and a bug that the user accepts for the cache is not accepted for the database.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from reprise.harness.checkers.checker import Checker, Run, Verdict, check_safely
from reprise.harness.checkers.traits import Tick, traits_of
from reprise.harness.history.stores import StoreThreads

_FACT_IN_TICK: Final = re.compile(r"(?<=\{)\w+")


def fact_of(store: str, fact: str) -> str:
    """Return the name that a fact, or an entry of it, has for one store."""
    return re.sub(r"\W", "_", store) + "_" + fact


class OfStore:
    """Runs `checker` on the history of `store`, whose workload has `options`."""

    def __init__(self, checker: Checker, store: StoreThreads, options: Mapping[str, Any]) -> None:
        self._checker, self._store, self._options = checker, store, options
        self.name = f"{store.name}/{checker.name}"
        traits = traits_of(checker)
        self.traits = replace(traits, ticks=tuple(map(self._own_tick, traits.ticks)))

    def _own_tick(self, tick: Tick) -> Tick:
        def with_own_facts(text: str) -> str:
            return _FACT_IN_TICK.sub(lambda fact: fact_of(self._store.name, fact[0]), text)

        return tick._replace(
            words=f"{self._store.name}: {with_own_facts(tick.words)}",
            evidence=with_own_facts(tick.evidence),
            caveat=with_own_facts(tick.caveat),
            needs=tuple((fact_of(self._store.name, fact), what) for fact, what in tick.needs),
            doubts=tuple(map(with_own_facts, tick.doubts)),
            counter=fact_of(self._store.name, tick.counter),
        )

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        # Findings about data name positions. Other checkers would take a blank for a fault.
        history = self._store.part_of(run.history, places=self.traits.promise == "data")
        verdict = check_safely(self._checker, replace(run, history=history, options=self._options))
        store = self._store.name
        return replace(
            verdict,
            facts={fact_of(store, fact): value for fact, value in verdict.facts.items()},
            evidence=[
                {**finding, "checker": self.name, "store": store} for finding in verdict.evidence
            ],
        )
