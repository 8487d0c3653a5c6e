"""Compares every applied entry of every node with the reference model of the *writer registry*: the
replicated table of the nodes that encrypt with each key, and their epochs.

For each `Applied` and `Halted` event the reference model says what must happen, given how far the
store of that node was ahead of the log. docs/reference-cluster.md#invariants states the rules.

The model has the repaired behaviour, so a cluster with the original one, which halts on a replayed
older registration (the seeded bug HZ-1), is invalid. With the option ``expect_halt`` (``rollback``,
``collision``, ``malformed``, ``kek``) the scenario proposes a *poison*, an entry at which every
replica must halt, with ``propose_raw``. The run is then valid if exactly that halt happened, and
unknown if the poison was not committed.

Enough voters must halt that the others are no quorum. More cannot be required: a node that halted
no longer sends messages, and its last ones may be lost. Half of an even number of voters can then
neither learn that the entry is committed nor elect a leader that would tell them. A node that
cannot start because a fault has damaged its files is part of no quorum.

Whether a replay or a halt wrote nothing is asked of the node's disk. ``noops_on_trust`` counts the
replays that no disk has seen, for which only the node's own report is checked.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from typing import Any

from reprise.cluster.crash_points import point_phrase
from reprise.cluster.reference.machine.entries import ENCRYPTION_OPCODES, OPCODE_REGISTRATION
from reprise.cluster.trace import (
    Applied,
    Event,
    Fault,
    Halted,
    HitPoint,
    Installed,
    Started,
    Stopped,
)
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import LastCrash, concluded, finding, prioritise_findings
from reprise.harness.checkers.invariant_names import writer_name
from reprise.harness.checkers.memberships import members_at
from reprise.harness.checkers.reference.meanings import deed
from reprise.harness.checkers.reference.raft.replica_state import ReplicaState, corrupt_replicas
from reprise.harness.checkers.reference.registry.figures import (
    EQUAL_REPLAYS,
    OLDER_REPLAYS,
    ROLLBACKS,
    SEVERAL_GROUPS,
    ReplayCounts,
    concurrent_registrations,
    halt_facts,
)
from reprise.harness.checkers.reference.registry.halts import completed_halts
from reprise.harness.checkers.reference.registry.reference_model import (
    HALT_KINDS,
    Expectation,
    ReferenceRegistry,
    RowVersion,
    reference_registries,
    row_phrase,
)
from reprise.harness.checkers.traits import Tick, Traits

_INVARIANT_OF_KIND = {
    "rollback": "rollback-halts",
    "collision": "collision-halts",
    "kek": "no-entry-skipped",
    "malformed": "no-entry-skipped",
}

_FACTS = (
    "concurrent_registrations",
    "halts_expected",
    "halts_unexpected",
    "registrations_applied",
    "registrations_committed",
    "rollbacks_committed",
    "failures_halted",
)


class RegistryModel:
    """Checks the writer registry. `check` may be called for any number of runs."""

    name = "registry"
    traits = Traits(promise="nodes", ticks=(EQUAL_REPLAYS, OLDER_REPLAYS, ROLLBACKS))

    def check(self, run: Run) -> Verdict:
        """See `Checker`; reads the options ``expect_halt`` and ``rollback``."""
        return _RunCheck(self.name, run).verdict()


class _RunCheck:
    """The check of one run."""

    def __init__(self, checker: str, run: Run) -> None:
        self._checker = checker
        self._run = run
        self._facts: Counter[str] = Counter(dict.fromkeys(_FACTS, 0))
        self._evidence: list[dict[str, Any]] = []
        self._crashes = LastCrash()
        self._replicas: dict[tuple[str, int], ReplicaState] = defaultdict(ReplicaState)
        self._without_key = {
            node
            for operation in run.history
            if operation.f == "reconfigure" and operation.type != "invoke"
            if not operation.value.get("encryption", True)
            for node in operation.value.get("nodes", ())
        }
        """Nodes that a fault started without a key-encryption key."""
        self._replays = ReplayCounts()
        self._models = dict(reference_registries(run.trace))
        self._facts["registrations_committed"] = sum(
            model.registrations for model in self._models.values()
        )
        handlers: dict[type, Callable[[Any], None]] = {
            Applied: self._applied,
            Fault: self._fault,
            Halted: self._halted,
            HitPoint: self._hit,
            Installed: lambda event: self._replica(event).installed(event),
            Started: self._started,
            Stopped: self._stopped,
        }
        for event in run.trace:
            handler = handlers.get(type(event))
            if handler is not None:
                handler(event)

    def verdict(self) -> Verdict:
        """Return the verdict after all events."""
        self._facts["concurrent_registrations"] = concurrent_registrations(self._run)
        halts = self._poison_halts()
        self._facts["halts_expected"] += len(halts)
        self._check_final_state()
        missing = self._check_expected_halts()
        if not missing and not self._facts["registrations_applied"] and not halts:
            missing = "no registration was applied by any node"
        evidence = prioritise_findings(self._evidence)
        rollback = self._run.options.get("rollback", "new-row")
        of_halts = halt_facts(halts, rollback, self._age_of_poisoned_key())
        facts = {**self._facts, **self._replays.facts, **of_halts}
        if len(self._models) > 1:
            facts[SEVERAL_GROUPS] = 1
        return concluded(self._checker, facts, evidence, idle=missing)

    # -- events that only change the state of a replica ------------------------------------------

    def _replica(self, event: Event) -> ReplicaState:
        return self._replicas[event.node, event.group]

    def _model(self, group: int) -> ReferenceRegistry:
        model = self._models.get(group)
        if model is None:
            model = self._models[group] = ReferenceRegistry(())
        return model

    def _hit(self, event: HitPoint) -> None:
        self._crashes.observe(event)
        self._replica(event).hit(event)

    def _fault(self, event: Fault) -> None:
        if event.node:
            for group in self._models:
                self._replicas[event.node, group].fault(event)

    def _stopped(self, event: Stopped) -> None:
        self._crashes.observe(event)
        for (node, group), replica in self._replicas.items():
            if node != event.node:
                continue
            if event.cause == "stop" and replica.must_halt and not replica.halted_at:
                index = replica.poisoned_at
                what = (
                    f"{node} restarted with entry {index} committed, "
                    "at which it had halted before, "
                    f"and did not halt again"
                )
                self._violation(
                    "no-entry-skipped",
                    what,
                    node=node,
                    group=group,
                    index=index,
                    breaks=self._tick_of_poison(group),
                )
            self._check_exit_code(event, replica)
            replica.stopped(event)

    def _check_exit_code(self, event: Stopped, replica: ReplicaState) -> None:
        """Check that a halt at the poison has ended its process, unless that has more groups."""
        poison = self._model(0).halt
        if poison is None or replica.halted_at != poison.index or event.exit_code != 0:
            return
        if self._run.options.get("groups", 1) == 1:
            kind = HALT_KINDS[poison.error_class]
            what = (
                f"{event.node} halted at entry {poison.index} ({kind}), "
                "but its process ended with exit code 0"
            )
            self._violation(_INVARIANT_OF_KIND[kind], what, event, index=poison.index)

    def _started(self, event: Started) -> None:
        self._crashes.observe(event)
        replica = self._replica(event)
        poisoned = replica.poisoned_at
        # After a crash on its way to that halt, a replica may have halted at an earlier entry.
        has_halted_there = replica.stop_cause == "halt" and replica.halted_at in (0, poisoned)
        if poisoned and has_halted_there and event.commit < poisoned:
            what = (
                f"{event.node} halted at entry {poisoned} and restarted with commit index "
                f"{event.commit}, so it does not halt again while it starts"
            )
            self._violation(
                "no-entry-skipped",
                what,
                event,
                index=poisoned,
                breaks=self._tick_of_poison(event.group),
            )
        replica.started(event)

    # -- applied entries ---------------------------------------------------------------------------

    def _applied(self, event: Applied) -> None:
        replica = self._replica(event)
        self._check_order(event, replica)
        registration = event.opcode == OPCODE_REGISTRATION
        if replica.is_replay(event) or replica.meets_own_write(event):
            self._replays.add(
                event,
                follows_halt=replica.follows_halt,
                must_halt=event.decision == "halt"
                and (self._is_at_poison(event) or self._has_local_cause(event, replica)),
                is_seen_by_disk=self._disk_writes(event) is not None,
                key_age=self._key_age(event),
            )
        if event.decision == "halt":
            self._check_halt(event, replica)
            return
        self._facts["registrations_applied"] += registration
        error = replica.store_error
        if error is not None and error.index == event.index:
            what = (
                f"{event.node} {deed(event.decision)} at entry {event.index} although its "
                f"store failed there, at {point_phrase(error.point)}"
            )
            self._violation("storage-fault-halts", what, event)
        if event.opcode in ENCRYPTION_OPCODES:
            self._check_decision(event, replica)
        replica.took(event)

    def _check_order(self, event: Applied, replica: ReplicaState) -> None:
        """Check that entries are applied one after the other, none twice, none after a halt."""
        index, applied = event.index, replica.applied
        if replica.halted_at:
            what = f"{event.node} applied entry {index} after it had halted at {replica.halted_at}"
            tick = self._tick_of_poison(event.group) if replica.poisoned_at else None
            self._violation("no-entry-skipped", what, event, breaks=tick)
        elif (
            index == applied + 1 or applied < 0 or (index <= applied and event.decision == "lease")
        ):
            return
        elif index > applied:
            what = f"{event.node} skipped from entry {applied} to {index}"
            self._violation("no-entry-skipped", what, event)
        else:
            what = (
                f"{event.node} applied entry {index} again although its store already had {applied}"
            )
            self._violation("entries-applied-once", what, event)

    def _check_decision(self, event: Applied, replica: ReplicaState) -> None:
        """Compare an applied encryption entry with the model: decision, row before, row after and
        writes.
        """
        model = self._model(event.group)
        expected = model.expectations.get(event.index)
        if expected is None:
            if model.halt is None:
                what = f"{event.node} applied an uncommitted encryption entry at {event.index}"
                self._violation("state-matches-log", what, event)
            return
        if expected.decision == "halt":
            self._report_missing_halt(event, expected)
            return
        if event.opcode != OPCODE_REGISTRATION:
            self._check_key_change(event, expected, replica)
            return
        version = self._row_before(event, replica, model, expected)
        if version is None:
            return
        ahead = version.index >= event.index
        decision = "noop" if ahead else expected.decision
        wrote = event.decision in ("insert", "advance")
        if decision == "noop":
            tick = OLDER_REPLAYS if event.epoch_entry < version.last_epoch else EQUAL_REPLAYS
            if wrote or event.row_writes or event.row_after != event.row_before:
                what = (
                    f"{event.node} changed the row of {self._writer_text(event)} at entry "
                    f"{event.index} (writes: {event.row_writes}), "
                    f"where epoch {event.epoch_entry} over "
                    f"epoch {version.last_epoch} must change nothing"
                )
                self._violation("replay-changes-nothing", what, event, breaks=tick)
            elif self._disk_writes(event):
                what = (
                    f"{event.node} wrote to its disk or synced it at entry {event.index}, where "
                    f"epoch {event.epoch_entry} of {self._writer_text(event)} over epoch "
                    f"{version.last_epoch} must write nothing"
                )
                self._violation("replay-changes-nothing", what, event, breaks=tick)
        elif event.decision != decision or event.row_after != expected.after.row:
            what = (
                f"{event.node} {deed(event.decision)} at entry {event.index} "
                f"({self._writer_text(event)}, epoch {event.epoch_entry}) "
                f"and left {row_phrase(event.row_after)}; "
                f"it should have {deed(decision)} and left {row_phrase(expected.after.row)}"
            )
            self._violation("state-matches-log", what, event)

    def _key_age(self, event: Applied) -> str:
        """Return the age of the entry's data key in the store, which may be ahead of the log."""
        index = max(event.index, self._replica(event).horizon)
        return self._model(event.group).keys.age_of(event.dek_id, index)

    def _disk_writes(self, event: Applied | Halted) -> int | None:
        """Return the writes and syncs that the disk saw during an entry; None if it is unknown."""
        writes = self._run.entry_writes.get((event.node, event.incarnation))
        return None if writes is None else writes.count(event.group, event.index)

    def _check_key_change(
        self, event: Applied, expected: Expectation, replica: ReplicaState
    ) -> None:
        """Compare a change of data keys with the model. A replay over a newer store
        does nothing.
        """
        allowed = {expected.decision}
        if replica.is_replay(event) or event.index <= replica.horizon:
            allowed |= {"noop"} if expected.decision == "keys" else {"noop", "rejected"}
        if event.decision not in allowed:
            what = (
                f"{event.node} {deed(event.decision)} at entry {event.index}, "
                "a change of data keys; "
                f"it should have {deed(expected.decision)}"
            )
            self._violation("state-matches-log", what, event)

    def _report_missing_halt(self, event: Applied, expected: Expectation) -> None:
        kind = HALT_KINDS[expected.error_class]
        why = kind
        if expected.registration is not None:
            why = (
                f"{kind}: {self._writer_text(event)}, epoch {event.epoch_entry}, "
                f"row at epoch {expected.before.last_epoch}"
            )
        what = f"{event.node} must halt at entry {event.index} ({why}), but {deed(event.decision)}"
        self._violation(_INVARIANT_OF_KIND[kind], what, event)

    def _row_before(
        self, event: Applied, replica: ReplicaState, model: ReferenceRegistry, expected: Expectation
    ) -> RowVersion | None:
        """Return the version of the row that the node had; report it and return None if it must not
        have it.
        """
        before = event.row_before
        if before == expected.before.row:
            return expected.before
        for version in model.ahead(expected.key, event.index, replica.horizon):
            if version.row == before:
                return version
        if replica.row_corrupt and len(before) == 11:
            what = f"{event.node} {deed(event.decision)} at entry {event.index} over a corrupt row"
            self._violation("storage-fault-halts", what, event)
            return None
        older = before in (b"", *model.rows_before(expected.key, event.index))
        what = (
            f"{event.node} had {row_phrase(before)} for {self._writer_text(event)} before "
            "entry "
            f"{event.index}; expected {row_phrase(expected.before.row)}"
        )
        self._violation("rows-never-go-back" if older else "state-matches-log", what, event)
        return None

    # -- halts -------------------------------------------------------------------------------------

    def _halted(self, event: Halted) -> None:
        self._check_halt(event, self._replica(event))

    def _check_halt(self, event: Applied | Halted, replica: ReplicaState) -> None:
        if replica.judged_halt and replica.halted_at == event.index:
            return
        replica.halted(event)
        replica.judged_halt = True
        if self._is_at_poison(event):
            self._note_expected_halt(event, replica)
            return
        if self._has_local_cause(event, replica):
            self._facts["halts_expected"] += 1
            self._facts["failures_halted"] += 1
            return
        self._facts["halts_unexpected"] += 1
        expected = self._model(event.group).expectations.get(event.index)
        self._report_unexpected_halt(event, replica, expected)

    def _has_local_cause(self, halt: Applied | Halted, replica: ReplicaState) -> bool:
        lacks_key = halt.node in self._without_key and halt.error_class == "KekNotConfigured"
        return lacks_key or bool(replica.local_cause(halt.index, halt.error_class))

    def _is_at_poison(self, halt: Applied | Halted) -> bool:
        poison = self._model(halt.group).halt
        return poison is not None and (poison.index, poison.error_class) == (
            halt.index,
            halt.error_class,
        )

    def _poison_halts(self) -> list[Halted]:
        return [halt for halt in completed_halts(self._run.trace) if self._is_at_poison(halt)]

    def _age_of_poisoned_key(self) -> str:
        model = self._model(0)
        return model.keys.age_of(model.halt.key[0], model.halt.index) if model.halt else ""

    def _tick_of_poison(self, group: int) -> Tick | None:
        poison = self._model(group).halt
        return ROLLBACKS if poison and HALT_KINDS[poison.error_class] == "rollback" else None

    def _note_expected_halt(self, event: Applied | Halted, replica: ReplicaState) -> None:
        kind = HALT_KINDS[event.error_class]
        replica.poisoned_at = event.index
        if isinstance(event, Applied) and (event.row_writes or event.row_after != event.row_before):
            what = f"{event.node} halted at entry {event.index} ({kind}) but changed the row"
            self._violation(_INVARIANT_OF_KIND[kind], what, event)
        elif self._disk_writes(event):
            what = f"{event.node} halted at entry {event.index} ({kind}) but wrote to its disk"
            self._violation(_INVARIANT_OF_KIND[kind], what, event)

    def _report_unexpected_halt(
        self, event: Applied | Halted, replica: ReplicaState, expected: Expectation | None
    ) -> None:
        what = f"{event.node} halted unexpectedly at entry {event.index} ({event.error_class})"
        if expected is None:
            self._violation("no-unexpected-halt", what, event)
            return
        if expected.decision == "halt":
            what = (
                f"{event.node} halted at entry {event.index} with {event.error_class}, "
                f"where every replica must halt with {expected.error_class}"
            )
            self._violation("no-unexpected-halt", what, event)
            return
        tick = None
        if isinstance(event, Applied) and expected.registration is None:
            what += f", which changes data keys; it should have {deed(expected.decision)}"
        elif isinstance(event, Applied) and event.epoch_entry >= 0:  # else it could not be read
            is_replay = replica.is_replay(event)
            if event.epoch_entry == event.epoch_row:
                tick = EQUAL_REPLAYS
            elif is_replay and event.epoch_entry < event.epoch_row:
                tick = OLDER_REPLAYS
            doing = "replaying" if is_replay else "applying"
            right = "ignored the replay" if is_replay else "gone on"
            what = (
                f"{event.node} halted at entry {event.index} ({event.error_class}) while {doing} "
                f"the registration of {self._writer_text(event)} at epoch {event.epoch_entry} "
                f"over a row at epoch {event.epoch_row}; it should have {right}"
            )
        if isinstance(event, Applied) and replica.is_replay(event):  # so it fails to start
            what += self._crashes.words(event.node, event)
        invariant = "replay-changes-nothing" if tick is EQUAL_REPLAYS else "no-unexpected-halt"
        self._violation(invariant, what, event, breaks=tick)

    def _check_expected_halts(self) -> str:
        """Compare the poison in the logs with the scenario; return the missing stimulus,
        or ``""``.
        """
        expected = self._run.options.get("expect_halt") or ""
        poisons = [(group, model.halt) for group, model in self._models.items() if model.halt]
        for group, poison in poisons:
            self._check_poison(group, poison, expected)
        if expected and not poisons:
            return f"the poison ({expected}) was never committed"
        return ""

    def _check_poison(self, group: int, poison: Expectation, expected: str) -> None:
        kind = HALT_KINDS[poison.error_class]
        self._facts["rollbacks_committed"] += kind == "rollback"
        fields: dict[str, Any] = {"group": group, "index": poison.index}
        if kind != expected:
            what = (
                f"entry {poison.index} halts every replica ({kind}), and the scenario "
                f"{'expects ' + expected if expected else 'does not expect a halt'}"
            )
            self._violation("requests-never-halt", what, **fields)
            return
        if not any(operation.f == "propose_raw" for operation in self._run.history):
            what = f"entry {poison.index} ({kind}) was accepted by the public API"
            self._violation("requests-never-halt", what, **fields)
        # One that crashed on its way to the halt may never learn of the commit again.
        halted = [node for node in self._run.nodes if self._replicas[node, group].poisoned_at]
        members = members_at(self._run.trace, group, poison.index, self._run.nodes)
        if members.has_without({*halted, *self._out_of_service(group)}):
            voters = [node for node in members.voters if node in halted]
            what = (
                f"entry {poison.index} ({kind}) was committed, "
                f"but only {len(voters)} of {len(members.voters)} "
                f"voters halted at it ({', '.join(sorted(voters)) or 'none'}), "
                "and the others are a quorum"
            )
            self._violation(_INVARIANT_OF_KIND[kind], what, **fields)

    def _out_of_service(self, group: int) -> set[str]:
        """Return the nodes that are down at the end for another reason than the poison: a fault has
        damaged their files, or they halt at an earlier entry, which is judged there.
        """
        return {
            node
            for (node, its_group), replica in self._replicas.items()
            if its_group == group
            if (replica.disk_damaged and node not in self._run.final_state)
            or replica.halted_at not in (0, replica.poisoned_at)
        }

    # -- the end of the run ------------------------------------------------------------------------

    def _check_final_state(self) -> None:
        """Check that the final rows of each node are those of the model at its applied index."""
        corrupt = corrupt_replicas(self._run.trace)
        for node, groups in self._run.final_state.items():
            for state in groups.values():
                if state["recovering"] or (node, state["group"]) in corrupt:
                    continue
                model = self._model(state["group"])
                rows = model.rows_at(state["applied"])
                expected_rows = sorted(version.row.hex() for version in rows.values())
                actual_rows = sorted(state["rows"].values())
                if expected_rows != actual_rows:
                    what = (
                        f"{node} ends at entry {state['applied']} "
                        f"{_first_difference(actual_rows, expected_rows)}"
                    )
                    fields: dict[str, Any] = {
                        "node": node,
                        "group": state["group"],
                        "index": state["applied"],
                    }
                    self._violation("state-matches-log", what, **fields)

    # -- findings ----------------------------------------------------------------------------------

    def _writer_text(self, event: Applied) -> str:
        age = self._key_age(event)
        key = f"the {age} key" if age else "key"
        return f"{writer_name(event.full_node_id)} under {key} {event.dek_id}"

    def _violation(
        self,
        invariant: str,
        what: str,
        event: Event | None = None,
        *,
        breaks: Tick | None = None,
        **fields: Any,
    ) -> None:
        if tick := ROLLBACKS if invariant == "rollback-halts" else breaks:
            fields["guarantee"] = tick.words
        node = event.node if event is not None else fields.get("node", "")
        self._evidence.append(
            finding(
                self._checker,
                invariant,
                what,
                event,
                crash_point=self._crashes.of(node),
                **fields,
            )
        )


def _first_difference(actual: Sequence[str], expected: Sequence[str]) -> str:
    """Describe how two lists of rows differ; the rows are given in hexadecimal."""
    lacking, extra = Counter(expected) - Counter(actual), Counter(actual) - Counter(expected)
    parts = [
        f"{word} {row_phrase(bytes.fromhex(min(rows)))}"
        for word, rows in (("with", extra), ("without", lacking))
        if rows
    ]
    return f"{' and '.join(parts)}, against the committed log"
