"""The counts that the checker of the writer registry reports, and the lines that it prints for a
pass.

The writer registry is a table in the reference cluster's state machine, with the epoch of each node
under each encryption key. The counts show what a run has exercised: log entries that were replayed
after a restart, and halts at a *poison*, an entry that no replica may apply.
`harness.checkers.reference.registry.checker` judges the events; nothing here does.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Any, Final

from reprise.cluster.reference.encryption.identity import node16
from reprise.cluster.reference.machine.entries import OPCODE_REGISTRATION
from reprise.cluster.trace import Applied, Halted
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.reference.registry.reference_model import HALT_KINDS
from reprise.harness.checkers.traits import Tick

EQUAL_REPLAYS: Final = Tick(
    "replays of an equal epoch changed nothing",
    "{replayed_equal_epochs:replay}",
    caveat="{noops_on_trust:replay} of any epoch taken on trust from the nodes "
    "(no mounted disks here)",
    counter="replayed_equal_epochs",
)
OLDER_REPLAYS: Final = Tick(
    "replays of an older epoch changed nothing",
    "{replayed_older_epochs:replay}",
    counter="replayed_older_epochs",
)
ROLLBACKS: Final = Tick(
    "rollbacks halted the replica",
    "{rollbacks_by_kind} of {rollbacks_committed}, at {rollback_replicas:replica}; "
    "{rollback_replicas_again} again on restart",
    caveat="for {rollback_replicas_once} the run ended before that",
    counter="rollbacks_by_kind",
)

_NOOPS: Final = ("noop", "noop_older")
_HALT_FACTS: Final = {
    "rollback": "rollbacks_halted",
    "collision": "collisions_halted",
    "malformed": "malformed_halted",
    "kek": "missing_keys_halted",
}
"""Kind of a deterministic halt -> the fact that counts the starts of replicas that it ended."""

SEVERAL_GROUPS: Final = "runs_with_several_groups"
TRIED_UNDER_KEYS: Final = ("rollbacks", "equal_replays", "older_replays")


def under_key(tried: str, age: str) -> str:
    """Return the fact that counts one of `TRIED_UNDER_KEYS` under data keys of one age."""
    return f"{tried}_under_{age}_key"


class ReplayCounts:
    """Counts the replays of a run in `facts`.

    A halted replica repeats the same entries at every start. Each of these counts once.
    """

    def __init__(self) -> None:
        self.facts = Counter(
            replayed_entries=0,
            replayed_equal_epochs=0,
            replayed_noops=0,
            replayed_older_epochs=0,
            replayed_registrations=0,
        )
        self._counted: set[tuple[str, int, int]] = set()

    def add(
        self,
        event: Applied,
        *,
        follows_halt: bool,
        must_halt: bool,
        is_seen_by_disk: bool,
        key_age: str = "",
    ) -> None:
        """Count a replayed entry.

        `follows_halt`: the replica's last process had come to a halt. `must_halt`: it rightly halts
        at this entry, for a poison or a failure of its store. `key_age`: that of the entry's data
        key in the replica's store, if the key exists.
        """
        entry = (event.node, event.group, event.index)
        if follows_halt and entry in self._counted:
            return
        self._counted.add(entry)
        is_registration = event.opcode == OPCODE_REGISTRATION
        self.facts["replayed_entries"] += 1
        self.facts["replayed_registrations"] += is_registration
        if event.decision in _NOOPS:
            self.facts["replayed_noops"] += 1
            if not is_seen_by_disk:
                self.facts["noops_on_trust"] += 1
        # A replay that went wrong was tested too, which matters if its cause is accepted.
        if is_registration and 0 <= event.epoch_entry <= event.epoch_row and not must_halt:
            is_equal = event.epoch_entry == event.epoch_row
            self.facts["replayed_equal_epochs" if is_equal else "replayed_older_epochs"] += 1
            if key_age:
                tried = "equal_replays" if is_equal else "older_replays"
                self.facts[under_key(tried, key_age)] += 1


def halt_facts(halts: Sequence[Halted], rollback: str, key_age: str = "") -> dict[str, Any]:
    """Return the facts of the completed `halts` at a poison. `rollback` is the run's kind of it,
    and `key_age` that of its data key, if the key exists.
    """
    kinds = Counter(HALT_KINDS[halt.error_class] for halt in halts)
    replicas = Counter(halt.node for halt in halts if HALT_KINDS[halt.error_class] == "rollback")
    once = sum(count == 1 for count in replicas.values())
    return {
        **{fact: kinds[kind] for kind, fact in _HALT_FACTS.items()},
        "rollback_replicas": len(replicas),
        "rollback_replicas_again": sum(count > 1 for count in replicas.values()),
        **({"rollback_replicas_once": once} if once else {}),
        "rollbacks_by_kind": {rollback: 1} if replicas else {},
        **({under_key("rollbacks", key_age): 1} if replicas and key_age else {}),
    }


def concurrent_registrations(run: Run) -> int:
    """Return the number of ``register`` operations invoked while another one of the same row was
    open.
    """
    open_rows: dict[int, tuple[int, int]] = {}
    concurrent = 0
    for operation in run.history:
        if operation.f != "register":
            continue
        if operation.type == "invoke":
            value = operation.value
            row = (value["dek_id"], node16(value["full_node_id"]))
            concurrent += row in open_rows.values()
            open_rows[operation.process] = row
        elif operation.type != "info":
            open_rows.pop(operation.process, None)
    return concurrent
