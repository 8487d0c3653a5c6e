"""Checks that all replicas of a system hold the same data, each asked for its own local copy.

The comparisons are made during the run, and this checker reads them from the history. The nemesis
makes one whenever it has healed its faults (`nemesis.episodes.replica_steps`), and the operation
``compare`` makes the last (`harness.runner.node_states`). Both wait for equal nodes, and record the
keys that still differ. A finding names the node that differs from most, and the faults that it has
had since it last agreed.

If a node does not answer a comparison, the verdict is unknown.
"""

import reprlib
import zlib
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import pairwise, takewhile
from typing import Any, Final, NamedTuple

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding, obstructed, untested
from reprise.harness.checkers.run.episode_facts import INSTALLS
from reprise.harness.checkers.run.healthy_majority import takes_part
from reprise.harness.checkers.run.replica_outlook import AFTERWARDS, is_only_behind, outlook
from reprise.harness.checkers.run.replica_past import (
    crashes_between,
    gone_through,
    has_only_restarted,
    removed,
)
from reprise.harness.checkers.trace_views import rare_events
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.joint import plain_name, workload_of
from reprise.harness.history.operation import COMPARE, NEMESIS, Operation
from reprise.harness.history.writes import is_acknowledged_write

COMPARED: Final = "compared"
"""The field of an episode that lists its comparisons."""
NUDGED, NEVER_AT_REST = "is_nudged", "is_never_at_rest"
"""Their fields for nodes that got a further write, and for those that changed to the last."""
REORDERED, WITHOUT_INSTALL = "is_reordered", "without_install"
"""Those for lists that differ in their order, and for the nodes that have restarted and got no
snapshot since. The second is missing where nothing tells that.
"""
DIGEST, UNCHANGED = "digest", "is_unchanged"
"""Those for what the first node holds, and for nodes that hold the same as before all writes."""
AGREED, REPLAYS = "replicas agreed", "replays changed nothing"

_ACCUMULATING: Final = {"append": "txn", "counter": "add", "queue": "enqueue", "bank": "transfer"}
"""Workload -> its operation that gives another state if it is applied twice."""
_MISSING: Final = object()
_KEYS_MAX = 100
_KEYS_NAMED = 3
_SHOWN = 100
"""How many characters of a value are shown, around the first that differs."""
_SECOND_NS = 1_000_000_000
_OTHER_ORDER = (
    "the nodes hold the same elements in another order: let local_state sort its list, or return "
    "it inside a table if the order counts"
)
_CHANGING_STATE = ("comparisons_without_change", "a local_state that changes with the writes")
_NEVER_EQUAL = (
    "the nodes kept changing while no client wrote, and were never equal: let local_state leave "
    "out what changes by itself, or turn that work off"
)


def differences(states: Mapping[str, Any]) -> dict[str, Any]:
    """Return how many ``keys`` the nodes have, how many differ, and what each has under the first
    of these.

    A state is a table; a list counts as a table of how often it has each element, anything else as
    one key.
    """
    tables = {node: _table(state) for node, state in states.items()}
    keys = dict.fromkeys(key for table in tables.values() for key in table)
    first, *others = [*tables.values()] or [{}]
    differing = [key for key in keys if any(_differ(other, first, key) for other in others)]
    held = {
        node: {key: repr(table[key]) for key in differing[:_KEYS_MAX] if key in table}
        for node, table in tables.items()
    }
    found = {"keys": len(keys), "differing": len(differing), "held": held}
    orders = {(*map(str, state),) for state in states.values() if isinstance(state, list)}
    return {**found, REORDERED: True} if len(orders) > 1 and not differing else found


def digest_of(states: Mapping[str, Any]) -> int:
    """Return a checksum of the first of these states, in whichever order it is listed."""
    table = _table(next(iter(states.values()), {}))
    return zlib.crc32(ascii(sorted(table.items())).encode())


def differ_at_rest(found: Mapping[str, Any]) -> bool:
    """Return whether a comparison is a finding: nodes that keep changing prove nothing."""
    return bool(found["differing"]) and not found.get(NEVER_AT_REST)


def _differ(table: Mapping[str, Any], other: Mapping[str, Any], key: str) -> bool:
    """NaN is not equal to itself, but is written alike."""
    value, other_value = table.get(key, _MISSING), other.get(key, _MISSING)
    if isinstance(value, Mapping) and isinstance(other_value, Mapping) and value != other_value:
        return any(_differ(value, other_value, inner) for inner in [*value, *other_value])
    return value != other_value and ("nan" not in repr(value) or repr(value) != repr(other_value))


def _table(state: Any) -> Mapping[str, Any]:
    if isinstance(state, Mapping):
        return {str(key): value for key, value in state.items()}
    return Counter(map(str, state)) if isinstance(state, list | set) else {"state": state}


class _Comparison(NamedTuple):
    """One that began at `time_ns`, or the last one, which ended then. `installers` are the nodes
    that have installed a snapshot in its episode.
    """

    time_ns: int
    found: Mapping[str, Any]
    installers: Collection[str] = ()

    @property
    def nodes(self) -> Collection[str]:
        return [*self.found["held"]]

    @property
    def has_agreed(self) -> bool:
        """Empty nodes prove nothing, and neither does a single one."""
        return not self.found["differing"] and self.found["keys"] > 0 and len(self.nodes) > 1

    @property
    def could_have_differed(self) -> bool:
        """Whether the nodes agree on something that has changed with the writes."""
        return self.has_agreed and UNCHANGED not in self.found


class NodeAgreement:
    """Reports the nodes that hold something else than most do."""

    name = "nodes"
    traits = Traits(
        judges_part=True,
        time_may_settle=False,
        scope="the run",
        is_main=True,
        after_restore="goes on",
        ticks=(
            Tick(
                AGREED,
                "{comparisons:comparison}",
                caveat="{comparisons_after_a_write} after a write",
                needs=(_CHANGING_STATE,),
                counter="comparisons",
            ),
            Tick(
                REPLAYS,
                "{replays_compared:restart} after a crash",
                caveat="{replays_after_installs} after an install",
                needs=(
                    _CHANGING_STATE,
                    ("replays_of_overwrites", "append or counter"),
                    ("replays_without_hint", "snapshot_received"),
                    ("replays_hidden_by_installs", "a restart without an install"),
                ),
                counter="replays_compared",
            ),
        ),
    )

    def __init__(self, nodes: Collection[str] = (), workload: str = "") -> None:
        """`nodes` are those of its store, if the system has several. `workload` is that of the
        operations which name none.
        """
        self._nodes, self._workload = {*nodes}, workload

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the facts of its ticks, and ``nodes_compared``."""
        made = [*self._comparisons(run)]
        accumulating_ns = [
            operation.time_ns for operation in run.history if self._accumulates(operation)
        ]
        facts = _facts(made) | _replays(made, run, accumulating_ns)
        for position, comparison in enumerate(made):
            if differ_at_rest(comparison.found):
                found = self._finding(made, position, run)
                return Verdict(valid=False, facts=facts, evidence=[found])
        if any(comparison.found.get(NEVER_AT_REST) for comparison in made):
            return obstructed(self.name, facts, _NEVER_EQUAL)
        if facts["comparisons_in_other_order"]:
            return obstructed(self.name, facts, _OTHER_ORDER)
        last = next(
            (operation for operation in reversed(run.history) if operation.f == COMPARE), None
        )
        if last and last.type != "ok" and not run.is_cut_off:
            return untested(self.name, facts, f"the nodes were not compared: {last.error}")
        for comparison in made:
            for node, error in comparison.found["silent"].items():
                return untested(self.name, facts, f"{node} does not tell what it holds: {error}")
        return Verdict(valid=True, facts=facts)

    def _accumulates(self, event: Operation) -> bool:
        f = _ACCUMULATING.get(workload_of(event.f) or self._workload)
        return plain_name(event.f) == f and is_acknowledged_write(event)

    def _comparisons(self, run: Run) -> Iterator[_Comparison]:
        for operation in run.history:
            if operation.f == COMPARE and operation.type == "ok":
                yield _Comparison(operation.time_ns, operation.value)
            elif operation.process == NEMESIS and isinstance(operation.value, dict):
                installers = [install["node"] for install in operation.value.get(INSTALLS, ())]
                for found in operation.value.get(COMPARED, ()):
                    if not self._nodes or self._nodes & {*found["held"], *found["silent"]}:
                        yield _Comparison(found["at_ns"], found, installers)

    def _finding(self, made: Sequence[_Comparison], position: int, run: Run) -> dict[str, Any]:
        earlier, compared, later = made[:position], made[position], made[position + 1 :]
        held, count = compared.found["held"], compared.found["differing"]
        usual = max(held, key=lambda node: [*held.values()].count(held[node]))
        same = [node for node in held if held[node] == held[usual]]
        odd, *others = [node for node in held if node not in same]
        is_outvoted = len(same) > 1 and not others
        who = f"{odd} differs from {', '.join(same)}" if is_outvoted else "the nodes differ"
        when = "in the end"
        if "waited_ns" in compared.found:
            when = f"after a wait of {compared.found['waited_ns'] / _SECOND_NS:.0f} s"
        what = (
            f"{who} {when}, in {count:,} of {compared.found['keys']:,} keys: "
            f"{_first_keys(held, odd, usual)}"
        )
        suspects = [odd] if is_outvoted else [odd, usual]
        agreed_ns = next(
            (
                comparison.time_ns
                for comparison in later
                if comparison.has_agreed and odd in comparison.nodes
            ),
            0,
        )
        circumstances = [
            *outlook(suspects, compared.found.get(AFTERWARDS, {}), agreed_ns),
            *(_past(node, compared, earlier, run) for node in suspects),
        ]
        is_of_replay = is_outvoted and _differs_by_replay(odd, compared, earlier, run)
        return finding(
            self.name,
            "replicas-agree",
            what,
            node=odd if is_outvoted else "",
            time_ns=compared.time_ns,
            guarantee=REPLAYS if is_of_replay else AGREED,
            circumstances="; ".join(circumstances),
        )


def _times_agreed_ns(node: str, comparisons: Sequence[_Comparison]) -> list[int]:
    return [each.time_ns for each in comparisons if each.has_agreed and node in each.nodes]


def _differs_by_replay(
    node: str, compared: _Comparison, earlier: Sequence[_Comparison], run: Run
) -> bool:
    """Return whether nothing but a replay has happened to `node` since it last agreed."""
    agreed_ns = max(_times_agreed_ns(node, earlier), default=0)
    return (
        node in compared.found.get(WITHOUT_INSTALL, ())
        and node not in compared.installers
        and not is_only_behind(node, compared.found.get(AFTERWARDS, {}))
        and has_only_restarted(node, agreed_ns, compared.time_ns, run)
    )


def _past(node: str, compared: _Comparison, earlier: Sequence[_Comparison], run: Run) -> str:
    """Return what `node` has gone through since it last agreed."""
    agreed = _times_agreed_ns(node, earlier)
    past = gone_through(node, max(agreed, default=0), compared.time_ns, run)
    since = f"it last agreed at {agreed[-1] / _SECOND_NS:.1f} s" if agreed else "the start"
    text = f"since {since}, {node} has had {', '.join(past) or 'no fault'}"
    # An install has no time of its own, so it may have come before the node last agreed.
    is_installer = node in compared.installers
    return f"{text}; in this episode it has installed a snapshot" if is_installer else text


def _excerpt(value: str, start: int) -> str:
    """Return the part of `value` that is shown, with dots on each side at which it is cut."""
    end = start + _SHOWN
    before = "..." if start else ""
    after = "..." if end < len(value) else ""
    return f"{before}{value[start:end]}{after}"


def _first_keys(held: Mapping[str, Mapping[str, str]], odd: str, usual: str) -> str:
    """Return what two nodes have under the first key in which they differ, and the next keys."""
    keys = dict.fromkeys([*held[odd], *held[usual]])
    key, *more = [key for key in keys if held[odd].get(key) != held[usual].get(key)]
    values = held[odd].get(key, "missing"), held[usual].get(key, "missing")
    equal = [*takewhile(bool, map(str.__eq__, *values))]
    start = max(0, len(equal) - _SHOWN // 2)
    one, other = (_excerpt(value, start) for value in values)
    named = ", ".join(map(reprlib.repr, more[:_KEYS_NAMED]))
    text = f"{reprlib.repr(key)} is {one} on {odd} and {other} on {usual}"
    return f"{text}; the next are {named}" if more else text


def _facts(made: Sequence[_Comparison]) -> dict[str, int]:
    agreed = [comparison for comparison in made if comparison.could_have_differed]
    return {
        "nodes_compared": len(made[-1].nodes) if made else 0,
        "keys_compared": made[-1].found["keys"] if made and len(made[-1].nodes) > 1 else 0,
        "comparisons": len(agreed),
        "comparisons_without_change": sum(comparison.has_agreed for comparison in made)
        - len(agreed),
        "comparisons_after_a_write": sum(
            bool(comparison.found.get(NUDGED)) for comparison in agreed
        ),
        "comparisons_in_other_order": sum(REORDERED in comparison.found for comparison in agreed),
    }


def _replays(made: Sequence[_Comparison], run: Run, accumulating_ns: list[int]) -> dict[str, int]:
    """Count the restarts at which a second apply would have shown, and the others by their reason.
    At `accumulating_ns`, writes were acknowledged that are no overwrites.
    """
    facts = Counter(replays_compared=0, replays_after_installs=0)
    agreed = [comparison for comparison in made if comparison.could_have_differed]
    for before, now in pairwise([_Comparison(0, {}), *agreed]):
        crashed = crashes_between(before.time_ns, now.time_ns, run)
        # Nodes that have crashed too, or have copied the state of such, may share a mistake.
        no_witnesses = {*crashed, *now.installers, *removed(before.time_ns, now.time_ns, run)}
        if {*now.nodes} <= no_witnesses or REORDERED in now.found:
            continue
        for node in filter(crashed.__contains__, now.nodes):
            reasons = []
            # It has got such a write if it was there at that time, or has caught up since.
            earlier_ns = [time_ns for time_ns in accumulating_ns if time_ns <= crashed[node]]
            has_caught_up = any(
                earlier_ns
                and earlier_ns[0] <= comparison.time_ns <= crashed[node]
                and node in comparison.nodes
                for comparison in agreed
            )
            if not (
                has_caught_up or takes_part(node, earlier_ns, rare_events(run.trace), now.nodes)
            ):
                reasons.append("replays_of_overwrites")
            if WITHOUT_INSTALL not in now.found:
                reasons.append("replays_without_hint")
            elif node not in now.found[WITHOUT_INSTALL]:
                reasons.append("replays_hidden_by_installs")
            facts.update(reasons or ["replays_compared"])
            facts["replays_after_installs"] += not reasons and node in before.installers
    return dict(facts)
