"""A registry of encryption writers: replayed entries change nothing, and rollbacks halt.

Writers (the nodes, by identity) register under data-encryption keys with increasing epochs, repeat
an epoch, try smaller ones, and use identities that collide in 16 bits. Now and then a key is
written, which moves the durable applied index. The leader refuses entries that would halt replicas.
At the very end one such entry may bypass the leader's check (a *poison*,
`workloads.reference.poisons`), and `workloads.reference.aimed_faults` may come before it. With
`workloads.reference.registry_keys` the data keys exist, and are rotated.

Operations: ``register`` {dek_id, full_node_id, epoch}, completed with raft index and decision;
``write`` [key, value], at the very end ``write-beside``; ``read-rows``: the rows of every node;
``propose_raw`` {dek_id, full_node_id, epoch}, or {payload} in hexadecimal: the poison; those of
`workloads.reference.key_changes`. A scenario file may list operations that replace the load
(`workloads.reference.fixed`), with `writer`, a name, in place of the identity.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Annotated, Any, Final, Literal

import msgspec

from reprise.cluster.reference.encryption.payloads import Registration
from reprise.cluster.reference.group_keys import key_in
from reprise.cluster.reference.machine.entries import (
    OPCODE_REGISTRATION,
    encode_registration_payload,
)
from reprise.cluster.reference.machine.key_ranges import group_of
from reprise.cluster.requests import Reply, Request
from reprise.cluster.worlds.tape import Stream
from reprise.cluster.worlds.world import World, groups_of
from reprise.harness.checkers.reference.durability.acknowledged import logged_register
from reprise.harness.checkers.reference.registry.checker import RegistryModel
from reprise.harness.checkers.reference.registry.key_lifecycle import KeyRules
from reprise.harness.checkers.reference.registry.key_model import KEY_AGES
from reprise.harness.checkers.reference.replay_window import ReplayWindow
from reprise.harness.errors import UserMistake
from reprise.harness.generator import (
    SECOND_NS,
    Context,
    Generator,
    Generatorish,
    generator,
    once,
    phases,
)
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Percent
from reprise.workloads.exact import CLOSING
from reprise.workloads.reference.aimed_faults import (
    AIMED_KILL,
    AIMED_POWER_LOSS,
    AIMED_SNAPSHOT,
    aimed_kill,
    aimed_power_loss,
    aimed_snapshot,
)
from reprise.workloads.reference.fixed import FixedStep, fixed_load, steps_from
from reprise.workloads.reference.key_changes import CUTOVERS, KEY_CHANGES, key_request
from reprise.workloads.reference.kv_checkers import shared_checkers
from reprise.workloads.reference.kv_client import answers_understood
from reprise.workloads.reference.leader_client import LeaderConnection
from reprise.workloads.reference.poisons import (
    COLLIDING,
    HALT_CRASHES,
    LAST_WRITE,
    NEW_ROW,
    POISONS,
    ROLLBACKS,
    ending,
    last_write,
)
from reprise.workloads.reference.registry_keys import (
    DATA_KEY,
    IN_TURN,
    KEY_OPTIONS,
    LAST_KEY,
    NO_KEYS,
    PURPOSES,
    KeyPlan,
    allows_keys,
    has_data_keys,
    key_plan,
)
from reprise.workloads.reference.registry_steps import ENDING_DEK, registration

_MS = 1_000_000
TIMEOUT_NS = 1000 * _MS

_OUTSIDERS: Final = tuple(f"w{number}" for number in range(1, 6))
"""The writers in place of the nodes, if these have data keys. A node then registers its own epochs,
and refuses to start if somebody else has.
"""
_AIMED_WRITER: Final = "w0"
"""The load uses the same data keys, so the rows of the aimed kill need a writer of their own."""

_WEIGHTED_POISONS = (*POISONS, "kek", "none", *["rollback"] * 6)
_ENDINGS = tuple((poison, rollback) for rollback in ROLLBACKS for poison in _WEIGHTED_POISONS)
"""What one draw chooses from. Stored tapes hold places in this table, so add only at its end."""

_WRITES = ("write", "write-beside")

_REGISTRATIONS = ("register", "propose_raw")
_FIXED = (*_REGISTRATIONS, "write", "read-rows")


class RegistryClient:
    """Registers through the inspection port, and writes like any client."""

    def __init__(
        self,
        connection: LeaderConnection | None = None,
        world: World | None = None,
        process: int = 0,
    ) -> None:
        self._connection = connection
        self._world = world
        self._groups = groups_of(world)
        self._process = process
        self._sequence = 0

    async def open(self, world: World, node: str, process: int) -> RegistryClient:
        """See `Client`."""
        return RegistryClient(LeaderConnection(world, node), world, process)

    async def invoke(self, operation: Operation) -> Operation:
        """See `Client`."""
        connection, world = self._connection, self._world
        assert connection is not None
        assert world is not None
        if operation.f == "read-rows":
            return await self._read_rows(world, operation)
        reply = await connection.ask(self._request(operation), TIMEOUT_NS)
        with answers_understood(connection):
            return _complete(operation, reply, connection.node)

    def close(self) -> None:
        """See `Client`."""
        if self._connection is not None:
            self._connection.close()

    def _request(self, operation: Operation) -> Request:
        if operation.f in KEY_CHANGES:
            return key_request(operation)
        if operation.f in _WRITES:
            self._sequence += 1
            key, value = operation.value
            return Request(
                "kv",
                {
                    "client": f"p{self._process}",
                    "sequence": self._sequence,
                    "op": "put",
                    "key": key,
                    "value": value,
                },
                group_of(key, self._groups),
            )
        value = operation.value
        if "payload" in value:
            return Request("inspect.propose_raw", value)
        body = {
            "dek_id": value["dek_id"],
            "full_node_id": value["full_node_id"],
            "local_epoch": value["epoch"],
        }
        if operation.f == "register":
            return Request("inspect.register", body)
        payload = encode_registration_payload(Registration(**body))
        return Request("inspect.propose_raw", {"payload": payload.hex()})

    @staticmethod
    async def _read_rows(world: World, operation: Operation) -> Operation:
        rows = {}
        for node in world.nodes:
            state = await world.inspect(node)
            if state is not None:
                rows[node] = {"applied": state["applied"], "rows": state["rows"]}
        return operation.completed("ok" if rows else "fail", rows)


def _complete(operation: Operation, reply: Reply, node: str) -> Operation:
    if reply.status == "ok":
        if operation.f in _WRITES:
            return operation.completed("ok", node=node)
        done = {"index": reply.value["index"], "decision": reply.value["decision"]}
        asked = {} if operation.f in KEY_CHANGES else operation.value
        return operation.completed("ok", {**asked, **done}, node=node)
    return operation.completed(
        "fail" if reply.definite else "info", error=f"{reply.code}: {reply.message}", node=node
    )


OPCODE = OPCODE_REGISTRATION
"""See `workloads.catalogue.WorkloadEntry.opcode`."""

OPTIONS: dict[str, Any] = {
    "poison": Literal[POISONS],
    "halt_strike": Literal[HALT_CRASHES],
    "writer_count": Annotated[int, msgspec.Meta(ge=1)],
    "operations": list[FixedStep],
    "deks": Annotated[int, msgspec.Meta(ge=1, le=ENDING_DEK - 1)],
    "put_percent": Percent,
    "rollback": Literal[ROLLBACKS],
    AIMED_KILL: bool,
    AIMED_POWER_LOSS: bool,
    AIMED_SNAPSHOT: bool,
    **KEY_OPTIONS,
}


def turn(options: Mapping[str, Any], seed: int) -> dict[str, Any]:
    """Return `options` with the choices of `seed`, if the seeds take turns at the data keys.

    Every other seed has no keys, and the next kind of poison. Those between them go through all
    combinations of the options of keys. Draws would miss some of these in a job of 40 seeds.
    """
    if options.get(DATA_KEY) != IN_TURN:
        return dict(options)
    number, has_keys = divmod(seed, 2)
    if not (has_keys and allows_keys(options)):
        poison = {} if "rollback" in options else {"poison": POISONS[number % len(POISONS)]}
        return {**poison, **options, DATA_KEY: NO_KEYS}
    number, age = divmod(number, len(KEY_AGES))
    number, purpose = divmod(number, len(PURPOSES))
    chosen = {"rotated": PURPOSES[purpose], "cutovers": number % (len(CUTOVERS) + 1)}
    return {**chosen, **options, DATA_KEY: KEY_AGES[age]}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    poison, rollback = _ENDINGS[draw.below(len(_ENDINGS))]
    if "rollback" in options or has_data_keys(options):
        poison = "rollback"
    is_rollback = options.get("poison", poison) == "rollback"
    drawn = {
        "poison": poison,
        **({"rollback": rollback} if is_rollback else {}),
        "halt_strike": HALT_CRASHES[draw.below(len(HALT_CRASHES))],
        "writer_count": (1, 3, 6)[draw.below(3)],
        "deks": 1 + draw.below(3),
        "put_percent": (5, 15, 40)[draw.below(3)],
    }
    if has_data_keys(options):
        drawn["deks"] = LAST_KEY
        drawn["rotated"] = PURPOSES[draw.below(len(PURPOSES))]
        drawn["cutovers"] = draw.below(len(CUTOVERS) + 1)
    return {**drawn, **options}


CALM_NS = 4 * SECOND_NS
"""Until then epochs only increase, so that the first crashes cause real replays and nothing
similar.
"""


class _Load:
    """The load, with the highest epoch requested so far by (dek, writer).

    The epochs only make the operations interesting; no checker uses them.
    """

    def __init__(self, options: Mapping[str, Any]) -> None:
        others = _OUTSIDERS if has_data_keys(options) else options["nodes"]
        self.writers = (COLLIDING[0], *others)[: options["writer_count"]]
        self.deks = options["deks"]
        # After listed operations it takes other keys: their rows could refuse all its epochs.
        self.first_dek = ENDING_DEK + 1 if CLOSING in options else 1
        self.put_percent = options["put_percent"]
        self.epochs: dict[tuple[int, str], int] = {}

    def operation(self, context: Context) -> Generatorish:
        draw = context.random.below
        if draw(100) < self.put_percent:
            return {"f": "write", "value": [f"k{draw(4)}", draw(1000)]}
        dek, writer = self.first_dek + draw(self.deks), self.writers[draw(len(self.writers))]
        if draw(20) == 0:
            return registration("register", dek, COLLIDING[1], draw(4))
        epoch = self.epochs.get((dek, writer), -1)
        kind = draw(10 if context.time_ns >= CALM_NS else 7)
        if epoch < 0 or kind < 7:
            epoch += 1 + (draw(3) if kind == 0 else 0)
            self.epochs[dek, writer] = epoch
        elif kind == 9 and epoch > 0:
            epoch -= 1
        return registration("register", dek, writer, epoch)


def _fixed(raw: Sequence[Any]) -> Generator:
    """Return a generator for the operations listed in a scenario file. Raises UserMistake."""
    steps = []
    for step in steps_from(raw, _FIXED):
        value = step.value
        if step.f in _REGISTRATIONS:
            try:
                made = registration(step.f, value["dek_id"], value["writer"], value["epoch"])
            except (KeyError, TypeError):
                wanted = "dek_id, writer and epoch"
                raise UserMistake(
                    f"options.operations: {step.f} wants {wanted}, not {value!r}"
                ) from None
            value = made["value"]
        steps.append(FixedStep(step.f, value, step.delay_s))
    return fixed_load(steps)


def _epilogue(options: Mapping[str, Any], keys: KeyPlan | None) -> Generator:
    """Return what follows the load: the last changes of keys, the aimed faults and the poison."""
    by_age = keys.by_age if keys else {}
    steps = generator(
        ending(
            str(options["poison"]),
            options["halt_strike"],
            options.get("groups", 1),
            options.get("rollback", NEW_ROW),
            is_real_time=options.get("is_real_time", False),
            keys=by_age[keys.age] if keys else (),
        )
    )
    rows = [(of_age[0], _AIMED_WRITER) for of_age in by_age.values()]
    aimed: dict[str, Callable[..., Generator]] = {
        AIMED_POWER_LOSS: partial(aimed_power_loss, options["nodes"]),
        AIMED_SNAPSHOT: aimed_snapshot,
        AIMED_KILL: partial(aimed_kill, options["nodes"], rows=rows),
    }
    # A node that encrypts registers itself after a restart, and the kill would hit that entry.
    order = [AIMED_KILL, AIMED_POWER_LOSS, AIMED_SNAPSHOT] if keys else [*aimed]
    for option in filter(options.get, reversed(order)):
        steps = aimed[option](then=steps)
    return keys.completed(then=steps) if keys else steps


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload. Raises UserMistake for invalid listed operations, and for options
    that need a cluster without data keys.

    Options: `poison` (one of `POISONS`), `rollback` (one of `ROLLBACKS`), `halt_strike` (one of
    `HALT_CRASHES`), `aimed_kill`, `aimed_power_loss`, `aimed_snapshot`, `KEY_OPTIONS`,
    `writer_count`, `deks` and `put_percent`; or `operations`, which replace the load.
    """
    poison = str(options["poison"])
    expected = "" if poison == "none" else poison.split("-", maxsplit=1)[0]
    rollback = options.get("rollback", NEW_ROW)
    operations = options.get("operations")
    load, keys = generator(_Load(options).operation), key_plan(options)
    if keys and not allows_keys(options):
        other = f"the poison {poison}" if operations is None else "the option operations"
        raise UserMistake(f"option {DATA_KEY}: {other} needs a cluster without keys; choose one")
    fixed = None if operations is None else _fixed(operations)
    poisoned = any(step["f"] == "propose_raw" for step in operations or ())
    read_rows = once({"f": "read-rows"})
    groups = options.get("groups", 1)
    last = [last_write("write", key_in(group, LAST_WRITE[0], groups)) for group in range(groups)]
    return Workload(
        name="registry",
        client=RegistryClient(),
        generator=fixed or (keys.among(load) if keys else load),
        final_generator=read_rows if poisoned else phases(*last, read_rows),
        epilogue=_epilogue(options, keys),
        checkers=(
            ReplayWindow(),
            RegistryModel(),
            *([KeyRules()] if keys else ()),
            *shared_checkers(
                logged_register, may_fail=("propose_raw", "write", *CUTOVERS), aside=("read-rows",)
            ),
        ),
        stimuli={"registrations_committed": 1},
        options={
            **options,
            "expect_halt": expected,
            "rollback": "listed" if poisoned else rollback,
            "writers": [COLLIDING[0], *options["nodes"], COLLIDING[1]],
        },
    )
