"""Data keys from the first one to the last: bootstrap, both cutovers and rotations, under load.

One process changes the data keys, step after step: ``bootstrap``, ``enable-storage`` (values are
encrypted from then on), rotations, ``enable-raft`` (log entries are), and rotations until the load
ends. A step whose outcome is unknown is repeated, which is harmless. All other processes read and
write registers, which must stay linearizable. At the end the life cycle is completed, invalid
entries are proposed past the leader's checks, which must halt nobody, and every key is written and
read once more. Checkers compare keys, epochs and stored values with the log. Nodes get each value
as a text that only the harness can read, so the run folder shows whether one was stored in
cleartext.

On nodes with several Raft groups there is no ``enable-raft``: the cluster refuses it.

Operations: those of the register workload; those of `workloads.reference.key_changes`, completed
with index and decision; ``mistake`` (one of `MISTAKES`), ``ok`` when the cluster has rejected it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated, Any, Final, Literal

import msgspec

from reprise.cluster.reference.encryption.identity import full_node_id
from reprise.cluster.reference.encryption.key_wrapping import WRAPPED_BYTES
from reprise.cluster.reference.encryption.payloads import (
    PURPOSE_RAFT,
    PURPOSE_STORAGE,
    SUB_TAG_ENABLE_RAFT_ENVELOPE,
    SUB_TAG_ROTATE_DEK,
    Bootstrap,
    Registration,
    Rotation,
)
from reprise.cluster.reference.group_keys import keys_over
from reprise.cluster.reference.machine.entries import (
    OPCODE_ROTATION,
    encode_bootstrap_payload,
    encode_rotation_payload,
)
from reprise.cluster.requests import Request
from reprise.cluster.worlds.tape import Stream
from reprise.cluster.worlds.world import World
from reprise.harness.check.run_checker import Linearizability
from reprise.harness.checkers.reference.durability.acknowledged import logged_register
from reprise.harness.checkers.reference.raft.log_outcomes import outcomes_from_log
from reprise.harness.checkers.reference.registry.checker import RegistryModel
from reprise.harness.checkers.reference.registry.key_lifecycle import KeyLifecycle
from reprise.harness.checkers.reference.run_keys import hidden, revealed, wrapped_data_key
from reprise.harness.checkers.run.availability import RECOVERY_LIMIT_NS
from reprise.harness.generator import (
    SECOND_NS,
    Generator,
    concat,
    delay,
    each_thread,
    generator,
    phases,
    repeat,
    reserve,
    sleep,
    time_limit,
    until_ok,
)
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Percent
from reprise.workloads.reference.key_changes import FIRST_KEYS, KEY_CHANGES, key_request
from reprise.workloads.reference.kv_checkers import shared_checkers
from reprise.workloads.reference.kv_client import TIMEOUT_NS, KeyValueConnection, answers_understood
from reprise.workloads.reference.leader_client import LeaderConnection
from reprise.workloads.reference.poisons import COLLIDING, POISONS, ending
from reprise.workloads.reference.register import RegisterClient
from reprise.workloads.reference.registry import RegistryClient
from reprise.workloads.register import register_load

_MS = 1_000_000

ROTATIONS_MAX = 200
"""More than a run has time for."""

_RETRY_NS = 100 * _MS
_KEY_CHANGES = (*KEY_CHANGES, "mistake")

EARLY = "early-rotation"
MISTAKES = ("second-bootstrap", "used-id", "no-key", "old-epoch")
"""Invalid entries after the bootstrap; `EARLY` comes before it."""

MISTAKES_OF_GROUPS = ("other-group", "raft-cutover")
"""Further ones on nodes with several groups: data keys belong to group 0, and only a single log can
be encrypted."""

_REJECTED = "KeyEntryRejected"
"""The answer to an entry that every replica rejects."""

_SOMEBODY = full_node_id("n1")
"""The writer in the invalid entries."""


class _HiddenRegisters(RegisterClient):
    """Sends values that only the harness can read (`harness.checkers.reference.run_keys`); the
    history names them.
    """

    async def ask(self, connection: KeyValueConnection, operation: Operation) -> Operation:
        """See `KeyValueClient`."""
        key, value = operation.value
        sent = [hidden(item) for item in value] if operation.f == "cas" else hidden(value)
        asked = msgspec.structs.replace(operation, value=[key, sent])
        completed = await super().ask(connection, asked)
        seen = revealed(completed.value[1]) if operation.f == "read" else value
        return msgspec.structs.replace(completed, value=[key, seen])


class LifecycleClient:
    """A client of registers that also changes data keys."""

    def __init__(
        self,
        registers: RegisterClient | None = None,
        connection: LeaderConnection | None = None,
        guessed_epoch: int = 0,
    ) -> None:
        self._registers = registers or _HiddenRegisters()
        self._connection = connection
        self._guessed_epoch = guessed_epoch
        self._writers = RegistryClient()
        self._nodes: tuple[str, ...] = ()

    async def open(self, world: World, node: str, process: int) -> LifecycleClient:
        """See `Client`."""
        registers = await self._registers.open(world, node, process)
        client = LifecycleClient(registers, LeaderConnection(world, node), self._guessed_epoch)
        client._writers = await self._writers.open(world, node, process)
        client._nodes = world.nodes
        return client

    async def invoke(self, operation: Operation) -> Operation:
        """See `Client`."""
        if operation.f in ("register", "propose_raw"):
            return await self._writers.invoke(operation)
        if operation.f not in _KEY_CHANGES:
            return await self._registers.invoke(operation)
        connection = self._connection
        assert connection is not None
        for request in self._requests(operation):
            reply = await connection.ask(request, TIMEOUT_NS)
        with answers_understood(connection):
            if reply.status == "ok":
                done = {name: reply.value[name] for name in ("index", "decision")}
                return operation.completed("ok", done, node=connection.node)
        if operation.f == "mistake" and reply.code == _REJECTED:
            return operation.completed("ok", error=reply.message, node=connection.node)
        kind: Any = "fail" if reply.definite else "info"
        return operation.completed(
            kind, error=f"{reply.code}: {reply.message}", node=connection.node
        )

    def _requests(self, operation: Operation) -> list[Request]:
        if operation.f == "mistake":
            return _mistake(operation.value)
        if operation.f == "bootstrap" and self._guessed_epoch:
            return [_raw(_guessed_bootstrap(operation.value, self._nodes, self._guessed_epoch))]
        return [key_request(operation)]

    def close(self) -> None:
        """See `Client`."""
        self._registers.close()
        self._writers.close()
        if self._connection is not None:
            self._connection.close()


def _guessed_bootstrap(keys: list[int], nodes: Sequence[str], epoch: int) -> bytes:
    """Return the bootstrap of an operator who names the epochs of the writers."""
    storage, raft = keys
    writers = tuple(Registration(key, full_node_id(node), epoch) for node in nodes for key in keys)
    return encode_bootstrap_payload(
        Bootstrap(storage, wrapped_data_key(storage), raft, wrapped_data_key(raft), writers)
    )


def _mistake(kind: str) -> list[Request]:
    """Return the requests of an invalid change of data keys, past the checks of the leader."""
    if kind in ("second-bootstrap", "other-group"):
        bootstrap = Bootstrap(903, wrapped_data_key(903), 904, wrapped_data_key(904), ())
        return [_raw(encode_bootstrap_payload(bootstrap), group=int(kind == "other-group"))]
    if kind == "raft-cutover":
        key_id = FIRST_KEYS[1]
        proposer = Registration(key_id, _SOMEBODY, 0)
        cutover = Rotation(SUB_TAG_ENABLE_RAFT_ENVELOPE, key_id, PURPOSE_RAFT, b"", proposer)
        return [_raw(encode_rotation_payload(cutover))]
    key_id, wrapped, epoch = {
        EARLY: (900, wrapped_data_key(900), 0),
        "used-id": (FIRST_KEYS[0], wrapped_data_key(901), 0),
        "no-key": (902, bytes(WRAPPED_BYTES), 0),
        "old-epoch": (905, wrapped_data_key(905), 1),
    }[kind]
    proposer = Registration(key_id, _SOMEBODY, epoch)
    rotation = Rotation(SUB_TAG_ROTATE_DEK, key_id, PURPOSE_STORAGE, wrapped, proposer)
    requests = [_raw(encode_rotation_payload(rotation))]
    if kind == "old-epoch":
        newer = {"dek_id": key_id, "full_node_id": _SOMEBODY, "local_epoch": epoch + 1}
        requests.insert(0, Request("inspect.register", newer))
    return requests


def _raw(payload: bytes, group: int = 0) -> Request:
    return Request("inspect.propose_raw", {"payload": payload.hex()}, group)


_POISONS: Final = tuple(kind for kind in POISONS if kind not in ("kek", "malformed"))
"""Entries that may halt every replica at the end, as in the workload ``registry``."""

OPCODE = OPCODE_ROTATION
"""See `workloads.catalogue.WorkloadEntry.opcode`."""

OPTIONS: dict[str, Any] = {
    "keys": Annotated[int, msgspec.Meta(ge=1, le=100)],
    "read_percent": Percent,
    "cas_percent": Percent,
    "step_ms": Annotated[int, msgspec.Meta(ge=1, le=3_600_000)],
    "rotations": Annotated[int, msgspec.Meta(ge=0, le=ROTATIONS_MAX)],
    "early_rotations": Annotated[int, msgspec.Meta(ge=0, le=ROTATIONS_MAX)],
    "guessed_epoch": Annotated[int, msgspec.Meta(ge=0, le=0xFFFE)],
    "poison": Literal[_POISONS],
}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {
        "keys": 1 + draw.below(4),
        "read_percent": (20, 50)[draw.below(2)],
        "cas_percent": (0, 10)[draw.below(2)],
        "step_ms": (100, 400, 1000)[draw.below(3)],
        "rotations": draw.below(4),
        "early_rotations": draw.below(2),
        "guessed_epoch": (0, 0, 5)[draw.below(3)],
        "poison": "none",
        **options,
    }


_ENABLE_RAFT: Final[dict[str, Any]] = {"f": "enable-raft"}


def _steps(early: int, rotations: int, groups: int) -> list[dict[str, Any]]:
    """Return the life cycle, with `early` rotations before the first cutover and `rotations` before
    the second, if there is one.
    """
    rotate = [
        {"f": "rotate", "value": [("storage", "raft")[number % 2], 3 + number]}
        for number in range(ROTATIONS_MAX)
    ]
    return [
        {"f": "mistake", "value": EARLY},
        {"f": "bootstrap", "value": list(FIRST_KEYS)},
        *rotate[:early],
        {"f": "enable-storage"},
        *rotate[early : early + rotations],
        *([_ENABLE_RAFT] if groups == 1 else []),
        *rotate[early + rotations :],
    ]


def _until_done(steps: list[dict[str, Any]], pause_ns: int) -> Generator:
    """Return a generator that repeats each step until it succeeds."""
    return concat(
        *[
            part
            for step in steps
            for part in (sleep(pause_ns), delay(_RETRY_NS, until_ok(repeat(step))))
        ]
    )


def _completion(groups: int) -> Generator:
    """Return what is left of the life cycle at the end, invalid entries, and one more rotation."""
    steps: list[dict[str, Any]] = [
        {"f": "bootstrap", "value": list(FIRST_KEYS)},
        {"f": "enable-storage"},
        *([_ENABLE_RAFT] if groups == 1 else []),
    ]
    mistakes = MISTAKES if groups == 1 else MISTAKES + MISTAKES_OF_GROUPS
    steps += [{"f": "mistake", "value": kind} for kind in mistakes]
    steps.append({"f": "rotate", "value": ["storage", 3 + ROTATIONS_MAX]})
    return time_limit(RECOVERY_LIMIT_NS + SECOND_NS, _until_done(steps, _MS))


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload.

    Options: `step_ms` between the steps, `early_rotations` before the first cutover, `rotations`
    between the cutovers, `guessed_epoch` of all writers in the bootstrap; `keys`, `read_percent`
    and `cas_percent` as for registers.
    """
    groups = options.get("groups", 1)
    keys = keys_over(groups, "r", options["keys"])
    load = register_load(keys, options["read_percent"], options["cas_percent"])
    steps = _until_done(
        _steps(options["early_rotations"], options["rotations"], groups), options["step_ms"] * _MS
    )
    last = [{"f": "write", "value": [key, f"last {key}"]} for key in keys]
    poison = options["poison"]
    return Workload(
        name="lifecycle",
        client=LifecycleClient(guessed_epoch=options["guessed_epoch"]),
        generator=reserve(1, steps, load),
        final_generator=phases(
            reserve(1, _completion(groups)),
            reserve(1, last),
            each_thread([{"f": "read", "value": [key, None]} for key in keys]),
        ),
        epilogue=generator(ending(poison, "none", groups)),
        checkers=(
            KeyLifecycle(),
            RegistryModel(),
            Linearizability("register", knows=outcomes_from_log),
            *shared_checkers(logged_register, may_fail=("cas", "mistake", "propose_raw")),
        ),
        stimuli={
            "acked_sync_writes": 1,
            "bootstraps": 1,
            "key_changes_rejected": 1,
            "operations_judged": 1,
            "raft_cutovers": int(groups == 1),
            "rotations": 1,
            "storage_cutovers": 1,
        },
        options={
            **options,
            "expect_halt": "" if poison == "none" else poison.partition("-")[0],
            "writers": [COLLIDING[0], *options["nodes"], COLLIDING[1]],
        },
    )
