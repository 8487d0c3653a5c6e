"""Checks that acknowledged operations survive, that durable writes are on disk, and that applied
entries are in the store. The *ledger* of a disk is the record of all its writes and syncs, in
order.

* Did a node report data as durable before it was synced? The ledger of its disk reports this as
  `FalseClaim`, with the missing fsync.
* Does a store with applied index a have the rows of every registration up to a, and does a row that
  was durable ever return to an older version? Checked at each start and at each registration
  applied later.
* Is every acknowledged write and registration in the committed log, and does a quorum still have
  the committed log after each restart?
* Do the final states show every acknowledged registration, or a later one of the same row?
* Does the disk of a node that no longer starts have the entries that it synced
  (`harness.checkers.reference.durability.refused_disks`)?
* With exported ledgers: was everything synced that each crash point requires, and does every disk
  after a power loss match its ledger (`harness.checkers.reference.durability.disk_ledgers`)?

``lost_sync_writes`` counts acknowledged operations that are missing, ``acked_synced_by_ledger``
those for which a ledger shows the sync that made them durable. ``acked_on_trust`` counts those on
plain folders, where a power loss takes only what the node itself has not reported as synced.
"""

from collections import defaultdict
from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from reprise.cluster.reference.encryption.identity import node16
from reprise.cluster.reference.encryption.payloads import Registration
from reprise.cluster.reference.encryption.registry_rows import decode_row, registry_key
from reprise.cluster.reference.machine.entries import OPCODE_REGISTRATION
from reprise.cluster.trace import (
    Applied,
    Event,
    FalseClaim,
    Fault,
    HitPoint,
    Installed,
    Started,
    Stopped,
)
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.disk_faults import is_file_damage
from reprise.harness.checkers.evidence import LastCrash, finding, prioritise_findings, untested
from reprise.harness.checkers.invariant_names import writer_name
from reprise.harness.checkers.memberships import TracedMembers, members_at
from reprise.harness.checkers.reference.durability.disk_ledgers import LedgerChecker
from reprise.harness.checkers.reference.durability.refused_disks import entries_gone
from reprise.harness.checkers.reference.durability.survived_crashes import survived_crashes
from reprise.harness.checkers.reference.meanings import SYNCED_WRITES
from reprise.harness.checkers.reference.raft.committed_log import (
    LostLogTail,
    committed_logs,
    encryption_entries,
    kv_requests,
)
from reprise.harness.checkers.reference.raft.replica_state import corrupt_replicas
from reprise.harness.checkers.reference.registry.reference_model import RowKey, reference_registries
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.operation import Operation

_LOG_OP = {"write": "put", "cas": "cas"}
"""f of a register operation -> op of its request."""

Request = tuple[str, Any, Any, Any]
"""(op, key, value, expected) of a key-value request."""

Logged = Callable[[Operation], Request | None]
"""Maps an acknowledged operation to the request that must be in the log; None if there is none."""


def logged_register(operation: Operation) -> Request | None:
    """Return the request that ``write`` [key, value] or ``cas`` [key, [old, new]] puts into the
    log.
    """
    op = _LOG_OP.get(operation.f)
    if op is None:
        return None
    key, value = operation.value
    old, new = value if op == "cas" else (None, value)
    return op, key, new, old


class Durability:
    """Checks durability. `logged` maps the operations of a workload to their requests in
    the log.
    """

    name = "durability"
    traits = Traits(
        ticks=(
            Tick(
                SYNCED_WRITES,
                "{acked_before_crash} before a crash, "
                "{acked_before_majority_power_loss} before a majority lost power",
                caveat="the fsyncs of {acked_on_trust:write} taken on trust from the nodes "
                "(no mounted disks here)",
                counter="acked_before_crash",
            ),
        ),
    )
    needs_trace = True

    def __init__(self, logged: Logged = logged_register) -> None:
        self._logged = logged

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``acked_sync_writes``, ``lost_sync_writes``, ``false_claims``,
        ``images_judged``, and those of `survived_crashes`.

        With ledgers also ``acked_synced_by_ledger``, ``ledger_promises`` (crash points checked),
        ``ledger_images`` (disks compared) and ``ledger_images_not_compared`` (disks that the ledger
        does not fully describe). A disk that differs from its own ledger is not the fault of the
        node, so the verdict is unknown.
        """
        trace = _TraceCheck(self.name, run)
        ledgers = LedgerChecker(self.name)
        for node, parts in run.ledgers.items():
            ledgers.read(node, parts)
        lost = _LostOperations(self.name, run, self._logged, ledgers)
        facts = {
            "acked_sync_writes": len(lost.acknowledged_ns),
            **survived_crashes(run, lost.acknowledged_ns),
            "lost_sync_writes": len(lost.evidence),
            "false_claims": trace.false_claims,
            "images_judged": trace.images,
        }
        # Mounted disks on other hosts keep their ledgers there.
        if not (run.entry_writes or run.ledgers or run.options.get("disk") == "mounted"):
            facts["acked_on_trust"] = len(lost.acknowledged_ns)
        if run.ledgers:
            facts |= {
                "acked_synced_by_ledger": lost.synced,
                "ledger_promises": ledgers.promises,
                "ledger_images": ledgers.images,
                "ledger_images_not_compared": ledgers.not_compared,
            }
        evidence = trace.evidence + ledgers.broken + lost.evidence
        evidence += entries_gone(self.name, run)
        if evidence:
            return Verdict(valid=False, facts=facts, evidence=prioritise_findings(evidence))
        if ledgers.differences:
            return Verdict(
                valid="unknown", facts=facts, evidence=prioritise_findings(ledgers.differences)
            )
        if not lost.acknowledged_ns:
            what = "no write and no registration was ever acknowledged, so nothing could be lost"
            return untested(self.name, facts, what)
        return Verdict(valid=True, facts=facts)


class _ExpectedStore:
    """What the store of one replica must contain."""

    __slots__ = ("floor", "start")

    def __init__(self) -> None:
        self.start = 0
        """Applied index at the last start. The store has the effects of all entries up to it."""
        self.floor: dict[RowKey, int] = {}
        """Row -> log index of the newest version that was written durably to this store."""


class _TraceCheck:
    """Checks durability claims, stores and logs in trace order."""

    def __init__(self, checker: str, run: Run) -> None:
        self.evidence: list[dict[str, Any]] = []
        self.false_claims = 0
        self.images = 0
        self._checker = checker
        self._crashes = LastCrash()
        self._stores: dict[tuple[str, int], _ExpectedStore] = defaultdict(_ExpectedStore)
        self._claims: dict[tuple[str, str, bool], None] = {}
        """Reported false claims: one for each node and durable write, and one more after a crash
        of the node."""
        self._models = reference_registries(run.trace)
        self._damaged: dict[str, bool] = {}
        """Nodes whose files were damaged on purpose since their last start. `raft.invariants`
        reports what they lost."""
        self._shrinkings: dict[int, LostLogTail] = {}
        """By identity of the `Started` event."""
        for log in committed_logs(run.trace).values():
            self._shrinkings |= {id(found.started): found for found in log.shrinkings}
        self._run = run
        handlers: dict[type, Callable[[Any], None]] = {
            Applied: self._applied,
            FalseClaim: self._false_claim,
            Fault: self._fault,
            HitPoint: self._crashes.observe,
            Installed: self._installed,
            Started: self._started,
            Stopped: self._crashes.observe,
        }
        for event in run.trace:
            if type(event) is Applied and event.opcode != OPCODE_REGISTRATION:
                continue
            handler = handlers.get(type(event))
            if handler is not None:
                handler(event)

    def _store(self, event: Event) -> _ExpectedStore:
        return self._stores[event.node, event.group]

    def _installed(self, event: Installed) -> None:
        store = self._store(event)
        store.start = event.index
        store.floor.clear()

    def _false_claim(self, event: FalseClaim) -> None:
        self.false_claims += 1
        claim = (event.node, event.durable_id, self._crashes.of(event.node) != "")
        if claim in self._claims:
            return
        self._claims[claim] = None
        epochs: dict[str, Any] = {}
        model = self._models.get(event.group)
        expected = model.expectations.get(event.index) if model is not None else None
        if expected is not None and expected.registration is not None:
            # The event has only the index of the entry; the model knows its epoch and the row.
            epochs["epoch_entry"] = expected.registration.local_epoch
            epochs["epoch_row"] = expected.before.last_epoch
        # A node also relies on its files when it starts, or votes.
        claimed = f"entry {event.index}" if event.index else "its files"
        what = (
            f"{event.node} reported {claimed} as durable ({event.durable_id}), but "
            f"{event.path} was not fsynced: {event.missing}"
        )
        fields = {"durable_id": event.durable_id, "missing": event.missing, **epochs}
        self._violation("durable-means-fsynced", what, event, **fields)

    def _fault(self, event: Fault) -> None:
        """Drop the expectations for a disk whose files were damaged on purpose."""
        if is_file_damage(event):
            self._damaged[event.node] = True
            for (node, _), store in self._stores.items():
                if node == event.node:
                    store.floor.clear()

    def _started(self, event: Started) -> None:
        """Check the disk with which this incarnation starts."""
        self._crashes.observe(event)
        self.images += 1
        damaged = self._damaged.pop(event.node, False)
        store = self._store(event)
        base = event.snapshot_index if event.restored else max(event.have, event.snapshot_index)
        if event.have > event.last_index and not damaged:
            what = (
                f"{event.node} has applied index {event.have}, "
                f"but its log ends at {event.last_index}"
            )
            self._violation("store-matches-applied-index", what, event, index=event.have)
        model = self._models.get(event.group)
        needed = model.last_change(base) if model is not None else 0
        if needed > event.row_horizon and not damaged:
            what = (
                f"{event.node} has applied index {base}, "
                "but its store lacks the row change of entry "
                f"{needed} (newest: {event.row_horizon})"
            )
            self._violation("store-matches-applied-index", what, event, index=needed)
        store.start = base
        if event.restored:
            store.floor.clear()
        shrinking = self._shrinkings.get(id(event))
        if (
            shrinking is not None
            and not damaged
            and not self._members(event.group, shrinking.commit).has(shrinking.holders)
        ):
            holders = f"only {', '.join(shrinking.holders)}" if shrinking.holders else "no node"
            what = (
                f"entry {shrinking.commit} was committed, but {holders} still has it: "
                f"{event.node} restarted with a log that ends at {event.last_index}"
            )
            self._violation("acknowledged-survives", what, event, index=shrinking.commit)

    def _members(self, group: int, index: int) -> TracedMembers:
        return members_at(self._run.trace, group, index, self._run.nodes)

    def _applied(self, event: Applied) -> None:
        if event.decision == "halt" and event.epoch_row < 0:
            return  # the event does not say what the row was
        model = self._models.get(event.group)
        expected = model.expectations.get(event.index) if model is not None else None
        if model is None or expected is None:
            return
        store = self._store(event)
        key = expected.key
        floor = store.floor.get(key, 0)
        before = expected.before
        if event.row_before != before.row or before.index < floor:
            expected_index = max(model.row_at(key, store.start).index, floor)
            actual_index = model.made_by(key, event.row_before)
            if actual_index is not None and actual_index < expected_index:
                actual = f"the row of entry {actual_index}" if actual_index else "no row"
                what = (
                    f"{event.node} had {actual} before entry {event.index}, "
                    "although the row of entry "
                    f"{expected_index} was durable there"
                )
                self._violation("store-matches-applied-index", what, event)
        if event.row_writes and event.row_after == expected.after.row:
            store.floor[key] = max(expected.after.index, floor)

    def _violation(self, invariant: str, what: str, event: Event, **fields: Any) -> None:
        self.evidence.append(
            finding(
                self._checker,
                invariant,
                what,
                event,
                crash_point=self._crashes.of(event.node),
                **fields,
            )
        )


class _LostOperations:
    """Finds acknowledged operations that are missing in the log or in a final state."""

    def __init__(self, checker: str, run: Run, logged: Logged, ledgers: LedgerChecker) -> None:
        self.acknowledged_ns: list[int] = []
        self.synced = 0
        """Acknowledged operations whose entry was applied and synced according to a ledger."""
        self._ledgers = ledgers
        self.evidence: list[dict[str, Any]] = []
        self._checker = checker
        self._run = run
        logs = committed_logs(run.trace)
        self._writes: dict[tuple[str, str, str], list[tuple[int, int]]] = {}
        """Request -> (group, index) of the entries with it. Each entry accounts for one
        acknowledgement."""
        self._registrations: dict[Registration, dict[int, int]] = {}
        """Registration -> group -> the first entry with it."""
        for group, log in logs.items():
            for index, request in kv_requests(log):
                comparable = _comparable(request.op, request.key, request.value, request.expected)
                self._writes.setdefault(comparable, []).append((group, index))
            for entry in encryption_entries(log):
                if entry.registration is not None:
                    indexes = self._registrations.setdefault(entry.registration, {})
                    indexes.setdefault(group, entry.index)
        for operation in run.history:
            if operation.type == "ok":
                if operation.f == "register":
                    self._check_registration(operation)
                elif (logged_request := logged(operation)) is not None:
                    self._check_write(operation, logged_request)

    def _check_write(self, operation: Operation, request: Request) -> None:
        self.acknowledged_ns.append(operation.time_ns)
        if entries := self._writes.get(_comparable(*request)):
            self.synced += self._ledgers.synced(*entries.pop(0)) != []
        else:
            what = (
                f"a {operation.f} of the key {request[1]} was acknowledged by "
                f"{operation.node or 'a node'}, "
                "but no committed entry holds it"
            )
            self._lost(what, operation)

    def _check_registration(self, operation: Operation) -> None:
        self.acknowledged_ns.append(operation.time_ns)
        value = operation.value
        registration = Registration(value["dek_id"], value["full_node_id"], value["epoch"])
        named = (
            f"epoch {value['epoch']} of {writer_name(value['full_node_id'])} under key "
            f"{value['dek_id']}"
        )
        indexes = self._registrations.get(registration)
        if indexes is None:
            what = f"the registration of {named} was acknowledged, but no committed entry holds it"
            self._lost(what, operation)
            return
        self.synced += any(self._ledgers.synced(*entry) for entry in indexes.items())
        key = registry_key(registration.dek_id, node16(registration.full_node_id)).hex()
        corrupt = corrupt_replicas(self._run.trace)
        for node, groups in self._run.final_state.items():
            for state in groups.values():
                index = indexes.get(state["group"])
                if index is None or (node, state["group"]) in corrupt:
                    continue
                if state["applied"] < max(index, value.get("index", 0)):
                    continue
                epoch = _last_epoch(state["rows"], key)
                if epoch is None or epoch < registration.local_epoch:
                    has = "without that row" if epoch is None else f"with epoch {epoch} in that row"
                    what = (
                        f"the registration of {named} was acknowledged, but {node} ends at entry "
                        f"{state['applied']} {has}"
                    )
                    synced = self._ledgers.synced(state["group"], index)
                    self._lost(
                        what,
                        operation,
                        node=node,
                        index=index,
                        synced=[
                            f"{record.node}: {record.path} (record {record.sequence})"
                            for record in synced
                        ],
                    )
                    return

    def _lost(self, what: str, operation: Operation, **fields: Any) -> None:
        operations = [msgspec.to_builtins(operation)]
        self.evidence.append(
            finding(
                self._checker,
                "acknowledged-survives",
                what,
                time_ns=operation.time_ns,
                operations=operations,
                **fields,
            )
        )


def _comparable(op: str, key: Any, value: Any, expected: Any) -> tuple[str, str, str]:
    """Return a request in a form that does not depend on how JSON or msgpack decoded its key and
    values.
    """
    return op, str(key), repr((value, expected) if op == "cas" else value)


def _last_epoch(rows: Mapping[str, str], key: str) -> int | None:
    """Return the last epoch of the row at hexadecimal `key`, or None."""
    value = rows.get(key)
    return None if value is None else decode_row(bytes.fromhex(value)).last_seen_epoch
