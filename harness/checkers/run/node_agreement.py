"""Checks that all nodes of a system hold the same in the end, each by its own copy.

The operation ``compare`` (`workloads.node_states`) waits for that, and records the keys that still
differ.
"""

import reprlib
from collections import Counter
from collections.abc import Mapping
from itertools import takewhile
from typing import Any

from harness.checkers.checker import Run, Verdict
from harness.checkers.evidence import finding, untested
from harness.checkers.traits import Tick, Traits
from harness.history.operation import COMPARE, Operation

_KEYS_MAX = 100
_SHOWN = 100
"""How many characters of a value are shown, around the first that differs."""


def differences(states: Mapping[str, Any]) -> dict[str, Any]:
    """Return how many ``keys`` the nodes have, how many differ, and what each has under the first
    of these.

    A state is a table; a list counts as a table of how often it has each element, anything else as
    one key.
    """
    tables = {node: _table(state) for node, state in states.items()}
    keys = dict.fromkeys(key for table in tables.values() for key in table)
    first, *others = [*tables.values()] or [{}]
    differing = [key for key in keys if any(one.get(key) != first.get(key) for one in others)]
    held = {
        node: {key: repr(table[key]) for key in differing[:_KEYS_MAX] if key in table}
        for node, table in tables.items()
    }
    return {"keys": len(keys), "differing": len(differing), "held": held}


def _table(state: Any) -> Mapping[str, Any]:
    if isinstance(state, Mapping):
        return {str(key): value for key, value in state.items()}
    return Counter(map(str, state)) if isinstance(state, list | set) else {"state": state}


class NodeAgreement:
    """Reports the nodes that hold something else than most do."""

    name = "nodes"
    traits = Traits(
        time_may_settle=False,
        scope="the run",
        ticks=(Tick("all nodes held the same in the end", "{keys_compared:key}"),),
    )

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``nodes_compared``, ``keys_compared``."""
        last = next(one for one in reversed(run.history) if one.f == COMPARE)
        if last.type != "ok":
            return untested(self.name, {}, f"the nodes were not compared: {last.error}")
        held = last.value["held"]
        keys = last.value["keys"] if len(held) > 1 else 0
        facts = {"nodes_compared": len(held), "keys_compared": keys}
        if last.value["differing"]:
            return Verdict(valid=False, facts=facts, evidence=[self._finding(last)])
        for node, error in last.value["silent"].items():
            return untested(self.name, facts, f"{node} does not tell what it holds: {error}")
        return Verdict(valid=True, facts=facts)

    def _finding(self, compared: Operation) -> dict[str, Any]:
        held, count = compared.value["held"], compared.value["differing"]
        usual = max(held, key=lambda node: [*held.values()].count(held[node]))
        same = [node for node in held if held[node] == held[usual]]
        others = [node for node in held if node not in same]
        odd, most = held[others[0]], held[usual]
        key = next(key for key in (*odd, *most) if odd.get(key) != most.get(key))
        outvoted = len(same) > len(others) == 1
        who = f"{others[0]} differs from {', '.join(same)}" if outvoted else "the nodes differ"
        values = odd.get(key, "missing"), most.get(key, "missing")
        equal = [*takewhile(bool, map(str.__eq__, *values))]
        start = max(0, len(equal) - _SHOWN // 2)
        one, other = (("..." if start else "") + value[start : start + _SHOWN] for value in values)
        what = (
            f"{who} in the end, in {count:,} of {compared.value['keys']:,} keys: "
            f"{reprlib.repr(key)} is "
            f"{one} on {others[0]} and {other} on {usual}"
        )
        node = others[0] if outvoted else ""
        return finding(self.name, "replicas-agree", what, node=node, time_ns=compared.time_ns)
