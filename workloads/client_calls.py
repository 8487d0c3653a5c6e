"""Translate each operation of the built-in workloads into calls of the client that a system
provides.

There is one function for each workload: it *carries out* an operation, such as the ``cas`` of a
register, by calling the client's methods, and returns the value of the completion for the history.
"""

from contextlib import closing, suppress
from typing import Any

from reprise.cluster.requests import LOCK_IS_HELD, MISMATCH, NO_CLIENT, TOKEN_REFUSED
from reprise.harness.checkers.objects.bank import balances_of
from reprise.harness.checkers.run.read_back import ALL_NODES_DID, READS_WORKED
from reprise.harness.history.operation import (
    COMPARE,
    READ_BACK,
    REVISION,
    RUNS_OUT,
    SPARE_DELETE,
    SPARE_WRITE,
    Operation,
)
from reprise.harness.history.request_ids import ANSWER, ELEMENT, id_of
from reprise.harness.history.shown import brief
from reprise.harness.runner.client import WrongAnswer
from reprise.workloads.expiring_leases import STOP_RENEWING
from reprise.workloads.old_tokens import KEEP
from reprise.workloads.system_client import Carry, NodeCaller, Unsuccessful


async def carry_register(caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation on a register."""
    key, value = operation.value
    if operation.f in ("read", READ_BACK):
        return [key, _as_written(await caller.ask("read", key, reads=True), "read")]
    if operation.f == "write":
        await caller.ask("write", key, value)
    elif await caller.ask("cas", key, *value) is False:
        raise Unsuccessful("fail", MISMATCH)
    return operation.value


def _as_written(value: Any, method: str) -> Any:
    """Return a value that was read. Raises TypeError if the client did not turn it back into a
    number.
    """
    if value is None or isinstance(value, int):
        return value
    raise TypeError(
        f"the client's method {method} returned {value!r}, a {type(value).__name__}; "
        "it must return what "
        "was written, an int"
    )


async def carry_set(caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation on a set."""
    if operation.f == "add":
        await caller.ask("add", operation.value)
        return operation.value
    found = await caller.ask("elements", reads=True) or []
    return [_as_written(element, "elements") for element in found]


async def carry_set_of_keys(caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation on a set whose elements are keys. Each key must hold its element."""
    element = operation.value
    if operation.f == "add":
        caller.tried.sent[element] = None
        try:
            await caller.ask("write", f"e{element}", element)
        except Unsuccessful as outcome:
            if outcome.kind == "fail":
                del caller.tried.sent[element]
                if not str(outcome).startswith(NO_CLIENT):  # then nothing was sent
                    caller.tried.refused.append(element)
                await _read_a_sample(caller)
            raise
        caller.tried.sample = element
        await _read_a_sample(caller)
        return element
    asked = [*caller.tried.sent, *caller.tried.refused]
    try:
        seen = await caller.read_all([f"e{element}" for element in asked])
    except Unsuccessful as outcome:
        if not any(caller.tried.sampled.values()):
            raise
        code = ALL_NODES_DID if caller.all_nodes_answered("read") else READS_WORKED
        raise Unsuccessful(outcome.kind, f"{code}: {outcome}") from None
    found = {key: value for key, value in zip(asked, seen, strict=True) if value is not None}
    for element, value in found.items():
        _require_element(caller.node, element, value)
    return [*found]


def _require_element(node: str, element: Any, value: Any) -> None:
    # Here a client may also return the text in which it has stored the number.
    is_text = not isinstance(value, int) and str(element) in str(value)
    if not is_text and _as_written(value, "read") != element:
        raise WrongAnswer(
            f"{node} returned {value} for the key e{element}, where nobody wrote that"
        )


async def _read_a_sample(caller: NodeCaller) -> None:
    """Read one key of a set, once at each node. Its load has no other reads, so nothing else shows
    that the client can read, and which nodes serve reads.
    """
    tried, node, element = caller.tried, caller.node, caller.tried.sample
    if caller.is_final or element is None or node in tried.sampled:
        return
    tried.sampled[node] = False
    # With a caller of its own, this read does not count as a sign of where writes succeed.
    with closing(caller.at(node)) as reader, suppress(Unsuccessful):
        value = await reader.ask("read", f"e{element}", reads=True)
        tried.read_at_first |= reader.tried.read_at_first
        if value is not None:
            _require_element(node, element, value)
            tried.sampled[node] = True


async def carry_repeat(caller: NodeCaller, operation: Operation) -> Any:
    """Send a copy of a request with an id, or read what such requests have added."""
    if operation.f == "read":
        found = await caller.ask("added_once", reads=True) or []
        if not isinstance(found, list | tuple) or not {int}.issuperset(map(type, found)):
            # A set or a dict would hide every second effect.
            raise TypeError(
                f"the client's added_once must return a list of ints, not {brief(found)}"
            )
        return [*found]
    answer = await caller.ask("add_once", *id_of(operation.value), operation.value)
    if problem := problem_with_answer(answer):
        raise TypeError(f"the client's add_once {problem}")
    return {ELEMENT: operation.value, ANSWER: answer}


def problem_with_answer(answer: object) -> str:
    """Return why ``add_once`` may not return this, or ``""``. A flag would differ in a repeat."""
    if answer is None or type(answer) in (int, str):
        return ""
    return f"returned {brief(answer)}; it must return an int, a str or None"


async def carry_append(caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation on lists."""
    reads = all(f == "r" for f, _, _ in operation.value)
    return [list(step) for step in await caller.ask("txn", operation.value, reads=reads)]


async def carry_counter(caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation on a counter."""
    if operation.f == "add":
        await caller.ask("increment", operation.value)
        return operation.value
    return await caller.ask("count", reads=True) or 0


async def carry_queue(caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation on a queue."""
    if operation.f == "enqueue":
        await caller.ask("enqueue", operation.value)
        return operation.value
    return await caller.ask("dequeue")


async def carry_bank(caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation on accounts that begin at 0, so that none has to be created."""
    value = operation.value
    if operation.f == "transfer":
        await caller.ask("transfer", value["from"], value["to"], value["amount"])
        return value
    found = balances_of(await caller.ask("balances", reads=True) or {})
    return dict.fromkeys(value, 0) | {key: _as_written(found[key], "balances") for key in found}


async def carry_lock(caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation on a lock."""
    if operation.f != "acquire":
        call = ["release", operation.value]
        method, *arguments = (
            call if operation.f == "release" else ["fenced_write", *operation.value]
        )
        if await caller.ask(method, *arguments) is False:
            raise Unsuccessful("fail", TOKEN_REFUSED)
        return operation.value
    token = await caller.ask("acquire")
    if token is None or token is False:
        raise Unsuccessful("fail", LOCK_IS_HELD)
    if type(token) is not int:
        raise TypeError(f"the client's method acquire returned {token!r}, not a token, an int")
    if operation.value == RUNS_OUT:
        try:
            await caller.ask(STOP_RENEWING, token)
        except Unsuccessful as outcome:  # it has the lock, so the acquire has not failed
            raise Unsuccessful("info", f"{outcome}, in {STOP_RENEWING}") from None
    elif caller.is_final and operation.value != KEEP:  # the clients of the other nodes wait for it
        with suppress(Unsuccessful):
            await caller.ask("release", token)
    return token


async def carry_with_comparison(carry: Carry, caller: NodeCaller, operation: Operation) -> Any:
    """Compare the nodes, or carry out any other operation."""
    return await (caller.compare() if operation.f == COMPARE else carry(caller, operation))


async def carry_with_hooks(carry: Carry, caller: NodeCaller, operation: Operation) -> Any:
    """Carry out an operation that optional methods add to a workload, or one of its own."""
    if operation.f == READ_BACK:
        return await carry_register(caller, operation)
    if operation.f == REVISION:
        return await caller.ask("newest_revision", reads=True)
    if operation.f in (SPARE_WRITE, SPARE_DELETE):
        await caller.ask("write" if operation.f == SPARE_WRITE else "delete", *operation.value)
        return operation.value
    return await carry(caller, operation)
