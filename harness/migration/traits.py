"""Give the checkers in results of format 1 (before release 0.3.0) the *traits* that today's results
store: the kind of guarantee that each checks, and its *ticks*, the lines that a pass prints. Pure.

Some results of format 1 have no traits, so they are looked up by the checker's name. The keys are
those of `harness.checkers.traits.Traits`, and a tick is its text, its evidence, and whether it
is optional.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

_COUNTER_NAMED_TWICE: Final = re.compile(r"(\{\w+\}) of \1")
_FIRST_FACT: Final = re.compile(r"\{(\w+)")
_LATER_FIELDS: Final[tuple[Any, ...]] = (False, "", "", [], [])
"""The defaults of the fields of a tick between its evidence and its counter."""

_BY_NAME: Final[Mapping[str, Mapping[str, Any]]] = {
    "agreement": {"promise": "nodes", "first_explains_rest": True},
    "answers": {"promise": "nodes"},
    "assertions": {
        "promise": "nodes",
        "time_may_settle": False,
        "ticks": [["the program's assertions held", "{assertions_checked:assertion}", True]],
    },
    "availability": {"promise": "progress"},
    "bank": {
        "ticks": [
            ["the total of all accounts stayed the same", "{bank_reads:read}"],
            [
                "the last balances followed from the transfers",
                "{bank_transfers_kept:transfer}",
                True,
            ],
        ]
    },
    "budget": {"promise": "none", "explains_unknown": True},
    "causal": {"ticks": [["the history was causally consistent", "{causal_accesses:operation}"]]},
    "clocks": {"promise": "none"},
    "commands": {
        "ticks": [
            [
                "test commands succeeded",
                "{commands_ended:command}, {commands_under_faults} under faults",
            ]
        ]
    },
    "counter": {"ticks": [["reads of the counter matched its additions", "{counter_reads:read}"]]},
    "crashes": {"promise": "none"},
    "data keys": {"ticks": [["no epoch of a data key was used twice", "{epochs_begun:epoch}"]]},
    "disks": {"promise": "none", "time_may_settle": False},
    "durability": {
        "ticks": [["synced writes survived", "{acked_sync_writes}"]],
        "is_about_crashes": True,
    },
    "episodes": {"promise": "none"},
    "errors": {"promise": "nodes"},
    "exact-faults": {"promise": "none"},
    "fenced-lock": {
        "ticks": [
            ["fencing tokens only grew", "{lock_grants:grant}"],
            ["writes with old tokens were refused", "{lock_writes_refused:write}", True],
        ]
    },
    "images": {"promise": "nodes"},
    "isolation": {
        "ticks": [
            ["transactions were {isolation_models}", "{isolation_transactions_judged:transaction}"]
        ]
    },
    "jobs": {"promise": "none", "time_may_settle": False},
    "keys": {"promise": "progress", "time_may_settle": False},
    "linearizable": {"ticks": [["the history was linearizable", "{operations_judged:operation}"]]},
    "livelock": {"promise": "nodes"},
    "liveness": {"promise": "progress"},
    "log": {"promise": "nodes"},
    "long-fork": {"ticks": [["readers agreed on the order of writes", "{fork_reads:read}"]]},
    "monotonic": {"ticks": [["values never went back", "{monotonic_operations:operation}"]]},
    "named-faults": {"promise": "none"},
    "nodes": {
        "time_may_settle": False,
        "ticks": [["all nodes held the same in the end", "{keys_compared:key}"]],
    },
    "raft": {"promise": "nodes"},
    "registers": {
        "ticks": [["no write was lost; reads may be stale", "{registers_read_in_the_end:key}"]]
    },
    "registry": {
        "promise": "nodes",
        "ticks": [
            [
                "replays of an equal epoch changed nothing",
                "{replayed_noops}, older epochs included",
            ],
            ["rollbacks halted the replica", "at {rollbacks_halted:start} of replicas"],
        ],
    },
    "rejoin": {"promise": "recovery"},
    "restart loop": {"promise": "recovery"},
    "revisions": {"ticks": [["revisions were unique and rose", "{revisions_seen:revision}"]]},
    "session": {"ticks": [["sessions kept their guarantees", "{session_accesses:operation}"]]},
    "set": {
        "ticks": [["acknowledged elements survived", "{elements_acknowledged:element}, none lost"]],
        "is_about_crashes": True,
    },
    "simulation": {"promise": "none", "time_may_settle": False, "explains_unknown": True},
    "stats": {"promise": "none"},
    "timestamp reads": {
        "ticks": [["reads saw the version of their timestamp", "{reads_at_timestamps:read}"]]
    },
    "total-queue": {
        "presumes": "total-queue",
        "ticks": [["acknowledged messages arrived", "{queue_acknowledged:message}, none lost"]],
        "is_about_crashes": True,
    },
    "unique-ids": {
        "ticks": [["no identifier was returned twice", "{ids_acknowledged:identifier}"]]
    },
    "watch": {"ticks": [["watchers got every change once and in order", "{watch_events:event}"]]},
}


def migrated_traits(name: str, checker: Mapping[str, Any]) -> dict[str, Any]:
    """Return the traits of the checker that has this `name` and this entry in ``results.json``."""
    traits = checker.get("traits")
    if name == "registry" and "rollbacks_committed" not in checker.get("facts", ()):
        traits = None  # its stored tick called each start a rollback
    if not isinstance(traits, Mapping):
        traits = {} if checker.get("user_defined") else _BY_NAME.get(name, {})
    ticks = [_tick(*stored) for stored in traits.get("ticks", ())]
    return {**traits, "ticks": ticks} if ticks else dict(traits)


def _tick(label: str, evidence: str, *later: Any) -> list[Any]:
    """A tick did not name its counter. That was the fact with which its evidence begins."""
    first = _FIRST_FACT.match(evidence)
    fields = (*later, *_LATER_FIELDS[len(later) :])[: len(_LATER_FIELDS)]
    return [label, _COUNTER_NAMED_TWICE.sub(r"\1", evidence), *fields, first[1] if first else ""]
