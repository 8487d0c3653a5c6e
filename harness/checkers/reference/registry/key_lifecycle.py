"""Checks the encryption keys (*data keys*) of the reference cluster from its trace: each node's own
copy, the *epochs* that keep its nonces unique, and what is encrypted.
docs/reference-cluster.md#invariants states the rules.

Other groups than 0 must encrypt values from the moment at which their node has applied the *storage
cutover*, the log entry that turns encryption on. 15 s after the last fault, no leader may refuse a
valid change of keys, unless a member that must agree does not run.

The verdict is unknown if no epoch was begun, because then nothing was encrypted.
"""

from collections import Counter
from itertools import pairwise, starmap
from typing import Any

from reprise.cluster.reference.encryption.stored_values import version_key
from reprise.cluster.reference.machine.entries import OPCODE_BOOTSTRAP, OPCODE_ROTATION
from reprise.cluster.reference.machine.row_keys import VERSION_PREFIX, session_key, user_key
from reprise.cluster.trace import (
    Applied,
    EpochBegun,
    Event,
    Fault,
    Installed,
    KeysStored,
    Started,
    Stopped,
)
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.disk_faults import is_file_damage
from reprise.harness.checkers.evidence import LastCrash, concluded, finding, prioritise_findings
from reprise.harness.checkers.invariant_names import CODES
from reprise.harness.checkers.reference.raft.committed_log import (
    GroupLog,
    committed_logs,
    kv_requests,
)
from reprise.harness.checkers.reference.registry.key_model import KeyModel, KeyVersion
from reprise.harness.checkers.reference.registry.reference_model import reference_registries
from reprise.harness.checkers.run.availability import RECOVERY_LIMIT_NS, healed_at_ns
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.operation import Operation


def _kind_of(before: KeyVersion, after: KeyVersion) -> str:
    """Return the fact that counts a change of the keystore."""
    if not before.storage:
        return "bootstraps"
    if before.storage_cutover != after.storage_cutover:
        return "storage_cutovers"
    return "raft_cutovers" if before.raft_cutover != after.raft_cutover else "rotations"


_REQUESTS = ("bootstrap", "rotate", "enable-storage", "enable-raft")

_REFUSED = "FailedPrecondition"

_SILENT = "no answer from "

_FACTS = (
    "bootstraps",
    "epochs_begun",
    "key_changes_rejected",
    "key_changes_replayed",
    "raft_cutovers",
    "rotations",
    "storage_cutovers",
)


class KeyLifecycle:
    """Checks the data keys, which belong to group 0 and encrypt the values of all groups."""

    name = "data keys"
    traits = Traits(
        ticks=(
            Tick(
                "no epoch of a data key was used twice",
                "{epochs_begun:epoch}",
                invariant=CODES["epochs-never-repeat"],
                counter="epochs_begun",
            ),
        )
    )

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``bootstraps``, ``rotations``, ``storage_cutovers``,
        ``raft_cutovers``, ``epochs_begun``, ``key_changes_replayed``.
        """
        return _RunCheck(self.name, run).verdict(needs_epoch=True)


class KeyRules:
    """The same rules for a workload that is about something else. They get no line in a pass, so
    a run need not encrypt anything.
    """

    name = KeyLifecycle.name
    traits = Traits()

    def check(self, run: Run) -> Verdict:
        """See `KeyLifecycle.check`."""
        return _RunCheck(self.name, run).verdict(needs_epoch=False)


class _RunCheck:
    def __init__(self, checker: str, run: Run) -> None:
        self._checker = checker
        self._run = run
        self._evidence: list[dict[str, Any]] = []
        self._crashes = LastCrash()
        self._stored: dict[str, KeysStored] = {}
        self._applied: dict[tuple[str, int], int] = {}
        """(node, group) -> the last entry applied, for other groups than 0."""
        self._clear: dict[tuple[str, int], int] = {}
        """(node, group) -> the last entry that its store may hold in cleartext."""
        self._down: set[str] = set()
        self._users: dict[tuple[int, int, int], EpochBegun] = {}
        """(data key, node16, epoch) -> the process that used it first."""
        registry = reference_registries(run.trace).get(0)
        self._model = KeyModel() if registry is None else registry.keys
        self._logs = committed_logs(run.trace)
        self._log = self._logs.get(0) or GroupLog()
        self._facts: Counter[str] = Counter(dict.fromkeys(_FACTS, 0))
        self._facts.update(starmap(_kind_of, pairwise(self._model.versions)))

    def verdict(self, *, needs_epoch: bool) -> Verdict:
        """Read the trace, then the log and the final states."""
        for event in self._run.trace:
            self._crashes.observe(event)
            if isinstance(event, KeysStored):
                self._check_stored(event)
            elif isinstance(event, EpochBegun):
                self._check_epoch(event)
            elif isinstance(event, Applied):
                changes = event.opcode in (OPCODE_BOOTSTRAP, OPCODE_ROTATION)
                self._facts["key_changes_replayed"] += changes and event.decision == "noop"
                self._facts["key_changes_rejected"] += changes and event.decision == "rejected"
                self._note_applied(event, event.index)
            elif isinstance(event, Installed):
                self._note_snapshot(event, event.index)
            elif isinstance(event, Started):
                # A crash may have come between the installation of a snapshot and its event.
                self._note_snapshot(event, event.snapshot_index)
                self._down.discard(event.node)
            elif isinstance(event, Stopped):
                if event.cause != "stop":
                    self._down.add(event.node)
            elif isinstance(event, Fault) and is_file_damage(event):
                self._stored.pop(event.node, None)
        self._check_log()
        self._check_requests()
        self._check_final_states()
        facts = dict(self._facts)
        idle = (
            ""
            if self._facts["epochs_begun"] or not needs_epoch
            else "no node began an epoch, so nothing was encrypted"
        )
        return concluded(self._checker, facts, prioritise_findings(self._evidence), idle=idle)

    # -- events ------------------------------------------------------------------------------------

    def _note_applied(self, event: Event, index: int) -> None:
        if event.group:
            replica = (event.node, event.group)
            self._applied[replica] = max(index, self._applied.get(replica, 0))

    def _note_snapshot(self, event: Event, index: int) -> None:
        """Note a snapshot that the replica has; one of a leader is newer than what it applied.

        Its rows are as the leader stored them, who may have applied the cutover later.
        """
        replica = (event.node, event.group)
        if event.group and index > self._applied.get(replica, 0):
            self._clear[replica] = index
        self._note_applied(event, index)

    def _check_stored(self, event: KeysStored) -> None:
        node, earlier = event.node, self._stored.get(event.node)
        if event.storage_cutover and not (earlier and earlier.storage_cutover):
            for replica, index in self._applied.items():
                if replica[0] == node:
                    self._clear[replica] = index
        self._stored[node] = event
        if earlier is not None:
            epochs = dict(event.epochs)
            for key_id, epoch in earlier.epochs:
                if epochs.get(key_id, -1) < epoch:
                    now = epochs.get(key_id, "no such key")
                    what = f"{node} had epoch {epoch} of data key {key_id}, now {now}"
                    self._violation("keys-never-go-back", what, event)
            if event.index < earlier.index:
                what = (
                    f"the data keys of {node} went back from entry {earlier.index} to {event.index}"
                )
                self._violation("keys-never-go-back", what, event)
        expected = self._model.at(event.index)
        for name in ("index", "storage", "raft", "storage_cutover", "raft_cutover"):
            found, wanted = getattr(event, name), getattr(expected, name)
            if found != wanted:
                what = (
                    f"{node} stored {name} {found} with its data keys at entry {event.index}; "
                    f"the log says {wanted}"
                )
                self._violation("state-matches-log", what, event)
                return

    def _check_epoch(self, event: EpochBegun) -> None:
        self._facts["epochs_begun"] += 1
        epoch_id = (event.dek_id, event.node16, event.epoch)
        first = self._users.setdefault(epoch_id, event)
        if (first.node, first.incarnation) != (event.node, event.incarnation):
            what = (
                f"{event.node} (start {event.incarnation}) encrypts under data key "
                f"{event.dek_id} with "
                f"epoch {event.epoch}, which {first.node} (start {first.incarnation}) has used: "
                "nonces repeat"
            )
            self._violation("epochs-never-repeat", what, event)

    # -- the end -----------------------------------------------------------------------------------

    def _check_log(self) -> None:
        for index in self._log.unreadable[:1]:
            what = (
                f"entry {index} and {len(self._log.unreadable) - 1} more behind the raft "
                "cutover at "
                f"{self._log.raft_cutover} are not encrypted with a data key of the log"
            )
            self._violation("entries-encrypted", what, index=index)

    def _check_requests(self) -> None:
        """Check that leaders do not go on refusing a change after the last fault.

        `availability` reports a cluster without a leader.
        """
        healed_ns = healed_at_ns(self._run.history)
        refused: dict[str, list[Operation]] = {}
        for operation in self._run.history:
            if operation.f in _REQUESTS and operation.type != "invoke":
                if operation.type == "ok":
                    refused[operation.f] = []
                elif operation.time_ns >= healed_ns and _REFUSED in (operation.error or ""):
                    refused.setdefault(operation.f, []).append(operation)
        for name, failed in refused.items():
            if (
                failed
                and failed[-1].time_ns - healed_ns >= RECOVERY_LIMIT_NS
                and not self._awaits_member(failed[-1].error or "")
            ):
                what = (
                    f"{name} did not succeed within {RECOVERY_LIMIT_NS // SECOND_NS} s after "
                    "the last "
                    f"fault ({len(failed)} tried): {failed[-1].error}"
                )
                self._violation("cluster-recovers", what, operations=[failed[-1].index])

    def _awaits_member(self, error: str) -> bool:
        """Return whether a refusal names a member that does not run and so cannot agree."""
        _, _, silent = error.partition(_SILENT)
        return any(node in self._down for node in silent.partition(";")[0].split(", "))

    def _check_final_states(self) -> None:
        for node, groups in self._run.final_state.items():
            for state in groups.values():
                if "keys" not in state or state["recovering"]:
                    continue
                if state["group"]:
                    self._check_other_group(node, state)
                else:
                    self._check_group_0(node, state)

    def _check_group_0(self, node: str, state: dict[str, Any]) -> None:
        needed, keys = self._model.at(state["applied"]), state["keys"]
        if keys["index"] < needed.index:
            what = (
                f"{node} ends at entry {state['applied']} with the data keys of entry "
                f"{keys['index']}, and lacks the change of entry {needed.index}"
            )
            self._violation("acknowledged-survives", what, node=node, index=needed.index)
        if needed.storage_cutover:
            cutover = f"the storage cutover at entry {needed.storage_cutover}"
            self._check_cleartext(node, state, needed.storage_cutover, cutover)

    def _check_other_group(self, node: str, state: dict[str, Any]) -> None:
        stored = self._stored.get(node)
        if stored is not None and stored.storage_cutover:
            after = self._clear.get((node, state["group"]), 0)
            cutover = f"entry {after}, when {node} had applied the storage cutover"
            self._check_cleartext(node, state, after, cutover)

    def _check_cleartext(self, node: str, state: dict[str, Any], after: int, cutover: str) -> None:
        """Check that no row written after entry `after`, the `cutover`, is stored in cleartext."""
        group = state["group"]
        written = _last_writes(self._logs.get(group) or GroupLog(), state["applied"])
        clear = [row for row in state["keys"]["cleartext"] if written.get(row, 0) > after]
        if clear:
            name = bytes.fromhex(clear[0]).decode(errors="replace")
            what = (
                f"{node} stores {name!r} and {len(clear) - 1} more rows in cleartext, "
                "written after "
                f"{cutover}"
            )
            self._violation(
                "values-encrypted", what, node=node, group=group, index=written[clear[0]]
            )

    def _violation(
        self, invariant: str, what: str, event: Any = None, *, node: str = "", **fields: Any
    ) -> None:
        node = node or getattr(event, "node", "")
        if node:
            fields["node"] = node
            fields["crash_point"] = self._crashes.of(node)
        self._evidence.append(finding(self._checker, invariant, what, event, **fields))


def _last_writes(log: GroupLog, applied: int) -> dict[str, int]:
    """Return the last entry up to `applied` that certainly wrote each row of a client, by its key
    in hexadecimal.

    A repeated request writes nothing, and a compare-and-set may have found another value.
    """
    written: dict[str, int] = {}
    answered: dict[str, int] = {}
    for index, request in kv_requests(log):
        if index > applied:
            break
        if request.sequence <= answered.get(request.client, 0):
            continue
        answered[request.client] = request.sequence
        written[session_key(request.client).hex()] = index
        if request.op == "put":
            version = VERSION_PREFIX + version_key(request.key.encode(), request.commit_ts)
            written[(version if request.commit_ts else user_key(request.key)).hex()] = index
    return written
