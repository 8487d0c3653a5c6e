"""The end of a run of the workload ``registry`` with a *poison*: an invalid log entry that is
proposed past the leader's check, such as one that lowers the epoch of an encryption writer.

Every replica of the reference cluster must halt at it, and again after a restart; one of them may
be crashed while it halts. Nodes with several Raft groups must then serve the others, which a last
write shows. `workloads.reference.rollbacks` draws the poison that lowers an epoch.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any, Final

from reprise.cluster.reference.encryption.identity import full_node_id, node16
from reprise.cluster.reference.encryption.payloads import Bootstrap
from reprise.cluster.reference.group_keys import key_in
from reprise.cluster.reference.machine.entries import encode_bootstrap_payload
from reprise.harness.checkers.run.availability import CATCH_UP, RESTART_HALTED
from reprise.harness.generator import (
    NOTHING,
    SECOND_NS,
    Generator,
    Generatorish,
    clients,
    nemesis,
    once,
    phases,
    sleep,
)
from reprise.workloads.reference.registry_steps import (
    ENDING_DEK,
    after_acknowledged,
    registration,
    retried,
)
from reprise.workloads.reference.rollbacks import FAULTS_BEFORE, WithRollback

COLLIDING = ("n498", "n784")
"""Two names whose identities have the same low 16 bits."""

POISONS = (
    "none",
    "rollback",
    "collision-less",
    "collision-equal",
    "collision-greater",
    "kek",
    "malformed",
)
"""Kinds of poison entries at the end of a run; one is drawn."""

NEW_ROW = "new-row"
ROLLBACKS = (NEW_ROW, *FAULTS_BEFORE)
"""Kinds of rollback: of a row that the entry before it has made, or of one of the load's rows."""

_POISONED_WRITER: Final = "w9"
"""The writer of the new row under a data key that the load uses too."""

HALT_CRASHES = ("none", "none", "kill-leader", "kill-follower", "power-leader", "power-follower")
"""How and where a node is crashed at ``eng.halt`` when the poison arrives; one is drawn."""

POISONED_EPOCH = 5
"""The epoch of the new row that a poison entry conflicts with."""

LAST_WRITE: Final[list[Any]] = ["last", 0]
"""The write after the healing that shows that the cluster is still available."""


def last_write(f: str, key: str) -> Generator:
    """Return a generator that repeats one write until it succeeds or the time for recovery is over.

    It detects a Raft group that is dead after the last fault; reading rows from single nodes would
    still work.
    """
    return retried({"f": f, "value": [key, 0]})


def _poison(poison: str, row: tuple[int, str]) -> dict[str, Any]:
    """Return the entry that must halt every replica once `row`, a data key with its writer, has
    `POISONED_EPOCH`.
    """
    if poison == "rollback":
        return registration("propose_raw", *row, POISONED_EPOCH - 1)
    if poison.startswith("collision"):
        ahead = {"less": -1, "equal": 0, "greater": 1}[poison.removeprefix("collision-")]
        return registration("propose_raw", row[0], COLLIDING[1], POISONED_EPOCH + ahead)
    payload = encode_bootstrap_payload(Bootstrap(8, b"storage", 9, b"raft", ()))
    if poison == "malformed":
        payload = payload[:-1]
    return {"f": "propose_raw", "value": {"payload": payload.hex()}}


def ending(
    poison: str,
    halt_strike: str,
    groups: int,
    rollback: str = NEW_ROW,
    *,
    is_real_time: bool = False,
    keys: Sequence[int] = (),
) -> Generatorish:
    """Return the end of the run: the poison entry, with what comes before and after it.

    With `keys`, a rollback is under one of these data keys.
    """
    if poison == "none":
        return NOTHING
    is_under_key = keys and poison == "rollback"
    row = (keys[0], _POISONED_WRITER) if is_under_key else (ENDING_DEK, COLLIDING[0])
    halting = partial(
        _halting, row=row, halt_strike=halt_strike, groups=groups, is_real_time=is_real_time
    )
    if poison != "rollback" or rollback == NEW_ROW:
        return halting(_poison(poison, row))

    def roll_back(drawn: dict[str, int] | None) -> Generator:
        entry = {"f": "propose_raw", "value": drawn} if drawn else _poison(poison, row)
        return phases(
            FAULTS_BEFORE[rollback],
            nemesis({"f": CATCH_UP}),
            # The poison is sent only once, so a leader must be known to take entries.
            clients(last_write("write", key_in(0, LAST_WRITE[0], groups))),
            halting(entry),
        )

    return WithRollback(clients(once({"f": "read-rows"})), roll_back, keys)


def _halting(
    poison: dict[str, Any],
    *,
    row: tuple[int, str],
    halt_strike: str,
    groups: int,
    is_real_time: bool,
) -> Generator:
    """Return a new `row`, the `poison`, the restart of all nodes, and a write to each of the other
    groups. The restart replays the new row, so even a short run has a replay.

    Further starts cost next to nothing in simulation, and nothing with several groups, where a
    restarted node stays up. Other nodes get only one.
    """
    arm = None
    if halt_strike != "none":
        action, target = halt_strike.split("-")
        arm = {"f": "arm", "value": {"targets": [target], "point": "eng.halt", "action": action}}
    new_row = registration("register", *row, POISONED_EPOCH)
    if is_real_time and groups == 1:
        halt = phases(clients(once(poison)), nemesis({"f": RESTART_HALTED}))
        return phases(nemesis(arm), after_acknowledged(new_row, halt))
    restart = [sleep(2 * SECOND_NS), {"f": "start"}]
    return phases(
        nemesis(arm),
        clients(once(new_row)),
        clients(once(poison)),
        nemesis([*restart, *restart, sleep(SECOND_NS)]),
        *[
            clients(last_write("write-beside", key_in(group, "beside", groups)))
            for group in range(1, groups)
        ],
    )


assert node16(full_node_id(COLLIDING[0])) == node16(full_node_id(COLLIDING[1]))
