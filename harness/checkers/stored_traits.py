"""The traits of a checker in the results of a run, whichever release has stored them."""

from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from typing import Any, Final

import msgspec

from reprise.cluster.decoding import prepared
from reprise.harness.checkers.traits import DEFAULT_TRAITS, Tick, Traits

_BY_NAME: Final = {
    "agreement": Traits(promise="nodes", first_explains_rest=True),
    "answers": Traits(promise="nodes"),
    "assertions": Traits(
        promise="nodes",
        time_may_settle=False,
        ticks=(
            Tick(
                "the program's assertions held", "{assertions_checked:assertion}", is_optional=True
            ),
        ),
    ),
    "availability": Traits(promise="progress"),
    "bank": Traits(
        ticks=(
            Tick("the total of all accounts stayed the same", "{bank_reads:read}"),
            Tick(
                "the last balances followed from the transfers",
                "{bank_transfers_kept:transfer}",
                is_optional=True,
            ),
        )
    ),
    "budget": Traits(promise="none", explains_unknown=True),
    "causal": Traits(
        ticks=(Tick("the history was causally consistent", "{causal_accesses:operation}"),)
    ),
    "clocks": Traits(promise="none"),
    "commands": Traits(
        ticks=(
            Tick(
                "test commands succeeded",
                "{commands_ended:command}, {commands_under_faults} under faults",
            ),
        )
    ),
    "counter": Traits(
        ticks=(Tick("reads of the counter matched its additions", "{counter_reads:read}"),)
    ),
    "crashes": Traits(promise="none"),
    "data keys": Traits(
        ticks=(Tick("no epoch of a data key was used twice", "{epochs_begun:epoch}"),)
    ),
    "disks": Traits(promise="none", time_may_settle=False),
    "durability": Traits(
        ticks=(Tick("synced writes survived", "{acked_sync_writes} of {acked_sync_writes}"),),
        is_about_crashes=True,
    ),
    "episodes": Traits(promise="none"),
    "errors": Traits(promise="nodes"),
    "exact-faults": Traits(promise="none"),
    "fenced-lock": Traits(
        ticks=(
            Tick("fencing tokens only grew", "{lock_grants:grant}"),
            Tick(
                "writes with old tokens were refused",
                "{lock_writes_refused:write}",
                is_optional=True,
            ),
        )
    ),
    "harness": Traits(promise="none", time_may_settle=False),
    "images": Traits(promise="nodes"),
    "isolation": Traits(
        ticks=(
            Tick(
                "transactions were {isolation_models}",
                "{isolation_transactions_judged:transaction}",
            ),
        )
    ),
    "jobs": Traits(promise="none", time_may_settle=False),
    "keys": Traits(promise="progress", time_may_settle=False),
    "linearizable": Traits(
        ticks=(Tick("the history was linearizable", "{operations_judged:operation}"),)
    ),
    "livelock": Traits(promise="nodes"),
    "liveness": Traits(promise="progress"),
    "log": Traits(promise="nodes"),
    "long-fork": Traits(
        ticks=(Tick("readers agreed on the order of writes", "{fork_reads:read}"),)
    ),
    "monotonic": Traits(
        ticks=(Tick("values never went back", "{monotonic_operations:operation}"),)
    ),
    "named-faults": Traits(promise="none"),
    "nodes": Traits(
        time_may_settle=False,
        ticks=(Tick("all nodes held the same in the end", "{keys_compared:key}"),),
    ),
    "raft": Traits(promise="nodes"),
    "registers": Traits(
        ticks=(Tick("no write was lost; reads may be stale", "{registers_read_in_the_end:key}"),)
    ),
    "registry": Traits(
        promise="nodes",
        ticks=(
            Tick(
                "replays of an equal epoch changed nothing",
                "{replayed_noops} of {replayed_noops}, older epochs included",
            ),
            Tick("rollbacks halted the replica", "at {rollbacks_halted:start} of replicas"),
        ),
    ),
    "rejoin": Traits(promise="recovery"),
    "restart loop": Traits(promise="recovery"),
    "revisions": Traits(
        ticks=(Tick("revisions were unique and rose", "{revisions_seen:revision}"),)
    ),
    "session": Traits(
        ticks=(Tick("sessions kept their guarantees", "{session_accesses:operation}"),)
    ),
    "set": Traits(
        ticks=(
            Tick("acknowledged elements survived", "{elements_acknowledged:element}, none lost"),
        ),
        is_about_crashes=True,
    ),
    "simulation": Traits(promise="none", time_may_settle=False, explains_unknown=True),
    "stats": Traits(promise="none"),
    "stimuli": Traits(promise="none"),
    "timestamp reads": Traits(
        ticks=(Tick("reads saw the version of their timestamp", "{reads_at_timestamps:read}"),)
    ),
    "total-queue": Traits(
        presumes="total-queue",
        ticks=(Tick("acknowledged messages arrived", "{queue_acknowledged:message}, none lost"),),
        is_about_crashes=True,
    ),
    "unique-ids": Traits(
        ticks=(Tick("no identifier was returned twice", "{ids_acknowledged:identifier}"),)
    ),
    "watch": Traits(
        ticks=(Tick("watchers got every change once and in order", "{watch_events:event}"),)
    ),
}
"""The fallback for results without traits: the harness's own two verdicts, and the checkers of
releases up to 912d6c69. A new checker needs no row.
"""


def stored_traits(name: str, result: Mapping[str, Any]) -> Traits:
    """Return the traits of the checker that has this `name` and `result` in ``results.json``."""
    if name == "registry" and "rollbacks_committed" not in result.get("facts", ()):
        # The stored tick of this checker called each start a rollback.
        result = {"user_defined": result.get("user_defined")}
    with suppress(KeyError, msgspec.ValidationError):
        return msgspec.convert(result["traits"], prepared(Traits))
    return DEFAULT_TRAITS if result.get("user_defined") else _BY_NAME.get(name, DEFAULT_TRAITS)


@cache
def as_stored(traits: Traits) -> dict[str, Any]:
    """Return `traits` as results hold them. Every seed of a search has the same ones."""
    return msgspec.json.decode(msgspec.json.encode(traits), type=dict[str, Any])
