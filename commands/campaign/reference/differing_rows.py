"""Explain a divergence of the reference cluster (Reprise's own Raft store): when a checker finds
that two replicas differ, add to its finding the rows in which they do.

A run records hashes of states, not the states. Where hashes differ, a simulated run is repeated
from its tape, which gives the same run, and the rows are read at the entry in question.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import msgspec

from reprise.cluster.reference.encryption.key_state import KEYS_ROW, decode_key_state
from reprise.cluster.reference.encryption.registry_rows import (
    REGISTRY_PREFIX,
    decode_key,
    decode_row,
)
from reprise.cluster.reference.machine.kv_requests import (
    BATCH_MAX,
    KvRequest,
    decode_value,
    micro_operations,
)
from reprise.cluster.reference.machine.machine import StateMachine
from reprise.cluster.reference.machine.outcome import ApplyOutcome
from reprise.cluster.reference.machine.row_keys import SESSION_PREFIX, USER_PREFIX, VERSION_PREFIX
from reprise.cluster.reference.machine.sessions import Session
from reprise.cluster.reference.machine.versioned_rows import read_version
from reprise.cluster.reference.raft.messages import Entry
from reprise.cluster.reference.storage.state_store import StoreFailed
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.simulation import simulate_plan
from reprise.commands.campaign.run.outcome import Finished
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.checkers.reference.raft.committed_log import (
    GroupLog,
    committed_logs,
    kv_requests,
)
from reprise.harness.checkers.reference.run_keys import revealed

ROWS_MAX: Final = 20
"""Rows that a finding shows; ``rows_differing`` counts all."""

_Rows = dict[bytes, bytes]


def with_differing_rows(finished: Finished) -> Finished:
    """Return the run with the rows in its first finding about replicas whose states differ.

    Without such a finding, or if a second run does not reach both states, return it unchanged.
    """
    agreement = finished.results.checkers.get("agreement", CheckerResult())
    finding = next((first for first in agreement.evidence if "expected_hash" in first), None)
    if finding is None or not finished.scenario.simulated:
        return finished
    index = finding["index"]
    states = _states_at(index, finished)
    expected = states.get(int(finding["expected_hash"], 16))
    actual = states.get(int(finding["state_hash"], 16))
    if expected is None or actual is None:
        return finished
    log = committed_logs(finished.trace)[finding["group"]]
    differing = [
        key for key in sorted({**expected, **actual}) if expected.get(key) != actual.get(key)
    ]
    rows = [_row(key, expected.get(key), actual.get(key), log, index) for key in differing]
    rows.sort(key=lambda row: bool(row["session"]))
    finding |= {"rows": rows[:ROWS_MAX], "rows_differing": len(rows)}
    for copy in finished.results.evidence:
        if copy.get("state_hash") == finding["state_hash"] and copy.get("index") == index:
            copy |= {"rows": finding["rows"], "rows_differing": len(rows)}
    return finished


def _states_at(index: int, finished: Finished) -> dict[int, _Rows]:
    """Repeat the run and return the states that replicas had after entry `index`, by their hash."""
    tape = Tape(finished.scenario.seed, finished.draws)
    plan = make_plan(finished.scenario, tape)
    states: dict[int, _Rows] = {}

    def read(machine: StateMachine) -> None:
        state_hash = machine.state_hash()
        if machine.applied == index and state_hash not in states:
            try:
                states[state_hash] = machine.replicated_rows()
            except StoreFailed:
                return

    parts = msgspec.structs.replace(plan.parts, machine=_observed(plan.parts.machine, read))
    simulate_plan(msgspec.structs.replace(plan, parts=parts), tape)
    return states


def _observed(
    make: Callable[..., StateMachine], read: Callable[[StateMachine], None]
) -> Callable[..., StateMachine]:
    """Return a factory of machines that call `read` at first and after each entry."""

    def make_observed(*arguments: Any) -> StateMachine:
        machine = make(*arguments)
        apply = machine.apply

        def apply_and_read(entry: Entry) -> ApplyOutcome:
            outcome = apply(entry)
            read(machine)
            return outcome

        machine.apply = apply_and_read  # type: ignore[method-assign]
        read(machine)
        return machine

    return make_observed


def _row(
    key: bytes, expected: bytes | None, actual: bytes | None, log: GroupLog, index: int
) -> dict[str, Any]:
    """Return one differing row as data: what it should be and is, and the entries that wrote it."""
    if key.startswith(SESSION_PREFIX):
        client = key[len(SESSION_PREFIX) :].decode()
        values = [_session(expected), _session(actual)]
        return _as_data(f"session of {client}", values, session=True)
    if key.startswith(REGISTRY_PREFIX):
        dek_id, node16 = decode_key(key)
        values = [(None if value is None else decode_row(value), 0) for value in (expected, actual)]
        return _as_data(f"writer {node16:04x} under key {dek_id}", values)
    if key == KEYS_ROW:
        states = [
            None if value is None else decode_key_state(value) for value in (expected, actual)
        ]
        return _as_data(
            "data keys", [(state, 0 if state is None else state.index) for state in states]
        )
    if key.startswith(VERSION_PREFIX):
        versions = [read_version(key, stored or b"") for stored in (expected, actual)]
        name, commit_ts, _ = versions[0]
        seen = [revealed(value) for _, _, value in versions]
        entries = [(value, _writer(name, value, log, index)) for value in seen]
        return _as_data(f"{name} at {commit_ts}", entries)
    name = key[len(USER_PREFIX) :].decode()
    values = []
    for stored in (expected, actual):
        value = None if stored is None else revealed(decode_value(stored))
        values.append((value, 0 if stored is None else _writer(name, value, log, index)))
    return _as_data(name, values)


def _as_data(name: str, values: list[tuple[Any, int]], *, session: bool = False) -> dict[str, Any]:
    (expected, expected_entry), (actual, actual_entry) = values
    return {
        "key": name,
        "expected": msgspec.to_builtins(expected),
        "actual": msgspec.to_builtins(actual),
        "expected_entry": expected_entry,
        "actual_entry": actual_entry,
        "session": session,
    }


def _session(stored: bytes | None) -> tuple[Any, int]:
    """Return the last request of a session with its answer, and the entry that holds it."""
    if stored is None:
        return None, 0
    session = msgspec.msgpack.decode(stored, type=Session)
    answer = session.response.error or revealed(session.response.value)
    return {"request": session.sequence, "answer": answer}, session.stamp // BATCH_MAX


def _writer(key: str, value: Any, log: GroupLog, index: int) -> int:
    """Return the last entry up to `index` that wrote `value` to `key`, or appended its last
    element; 0 if there is none.
    """
    wanted = (value, value[-1]) if isinstance(value, list) and value else (value,)
    entries = [
        at
        for at, request in kv_requests(log)
        if at <= index
        and any(step == (key, written) for step in _writes(request) for written in wanted)
    ]
    return max(entries, default=0)


def _writes(request: KvRequest) -> list[tuple[str, Any]]:
    if request.op == "txn":
        return [(step.key, step.value) for step in micro_operations(request.value)]
    return [(request.key, request.value)]
