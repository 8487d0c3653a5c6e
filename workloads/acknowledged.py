"""`Acknowledged` wraps the client of a built-in workload, and remembers which writes have
succeeded.

The *ending* of a run, its final reads and writes after all faults are healed, asks it what there is
to read back, and whether a read that may be stale shows all of that yet. The ending is planned
before the load, and a shrunk run lists its operations in place of the load, so only the client can
tell. Nothing here judges: checkers do that, from the history.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable
from copy import deepcopy
from itertools import count
from typing import Any

from msgspec.structs import replace

from reprise.harness.checkers.objects.last_values import WriteOrDelete, possible_values
from reprise.harness.history.operation import (
    READ_BACK,
    RUNS_OUT,
    SPARE_DELETE,
    SPARE_WRITE,
    Operation,
)
from reprise.harness.history.paired import NEVER
from reprise.harness.history.request_ids import REPEAT, first_of, id_of
from reprise.workloads.system_client import Carry, NodeCaller, Unsuccessful

_CHANGES = ("write", "cas", "delete", SPARE_WRITE, SPARE_DELETE)


class Acknowledged:
    """Carries out the operations of `workload` as `carry` does, and remembers their effects."""

    def __init__(self, workload: str, carry: Carry) -> None:
        self._workload, self._carry = workload, carry
        self._steps = count()
        self._changes: defaultdict[str, list[WriteOrDelete]] = defaultdict(list)
        self._elements: set[Any] = set()
        self._delivered: set[Any] = set()
        self._balances: Counter[str] = Counter()
        self._highest = 0
        self._last_write: Operation | None = None
        self.lists: dict[Any, set[Any]] = {}
        """The lists that took an append, by key, with the elements that were acknowledged."""
        self.registers: dict[str, None] = {}
        """The keys that the workload has tried to write."""
        self.further_keys: dict[str, None] = {}
        """The keys that were written or deleted, but which the workload itself never reads."""
        self.requests: dict[int, bool] = {}
        """The elements that ``repeat`` may have added -> whether their first copy was answered."""
        self.has_read_back = False
        """Whether a final read of that workload has succeeded."""
        self.repeated_at_last: set[int] = set()
        """The elements of which a final repeat has succeeded."""
        self.grant: tuple[int, int] | None = None
        """The process that got the lock under load and has not given it back, and its token."""

    async def __call__(self, caller: NodeCaller, operation: Operation) -> Any:
        """See `Carry`."""
        called = next(self._steps)
        if operation.f in ("add", "enqueue") and isinstance(operation.value, int):
            self._highest = max(self._highest, operation.value)
        if self._workload == "register" and operation.f in ("write", "cas"):
            self.registers[operation.value[0]] = None
        try:
            result = await self._carry(caller, operation)
        except Unsuccessful as outcome:
            if outcome.kind == "info":
                self._note_change(operation, called, NEVER)
                if (self._workload, operation.f) == (REPEAT, "add"):
                    self.requests.setdefault(operation.value, False)
            raise
        self._note_change(operation, called, next(self._steps))
        self._note_success(operation, result, is_final=caller.is_final)
        return result

    def _note_change(self, operation: Operation, called: int, returned: int) -> None:
        is_spare = operation.f in (SPARE_WRITE, SPARE_DELETE)
        if is_spare or (operation.f in _CHANGES and self._workload != "lock"):
            arguments: list[Any] = [*operation.value, None]
            key, value = arguments[:2]
            value = value[1] if operation.f == "cas" else value
            self._changes[key].append(WriteOrDelete(value, called, returned))
            if is_spare or self._workload == "watch":
                self.further_keys[key] = None

    def _note_success(self, operation: Operation, result: Any, *, is_final: bool) -> None:
        value = operation.value
        match self._workload, operation.f:
            case ("set", "add") | ("queue", "enqueue"):
                self._elements.add(value)
            case "set", "read":  # an element that was seen must stay, acknowledged or not
                self._elements.update(result)
            case "repeat", "add" | "repeat":
                self._elements.add(value)
                self.requests.setdefault(value, True)
                if is_final:
                    self.repeated_at_last.add(value)
            case "repeat", "read":
                self.has_read_back |= is_final
            case "queue", "dequeue" if isinstance(result, int):
                self._delivered.add(result)
            case "bank", "transfer":
                self._balances[value["from"]] -= value["amount"]
                self._balances[value["to"]] += value["amount"]
            case "append", "txn":
                for _, key, element in (step for step in value if step[0] != "r"):
                    self.lists.setdefault(key, set()).add(element)
            case "lock", "acquire" if not is_final:
                self.grant = None if value == RUNS_OUT else (operation.process, result)
            case "lock", "release" if self.grant and self.grant[1] == value:
                self.grant = None
        if operation.f in ("add", "enqueue", "transfer"):
            self._last_write = operation

    def checkpoint(self, *, is_kept: bool) -> Callable[[], None]:
        """See `cluster.worlds.run_signals.ClientKnowledge`. The keys stay, and are read back."""
        step = next(self._steps) if is_kept else -1
        known = self if is_kept else Acknowledged(self._workload, self._carry)
        then = deepcopy((known._elements, known._delivered, known._balances, known.lists))  # noqa: SLF001 - its own class

        def go_back() -> None:
            self._elements, self._delivered, self._balances, lists = deepcopy(then)
            self.lists = {key: lists.get(key, set()) for key in self.lists}
            for changes in self._changes.values():
                changes[:] = [
                    change._replace(returned=NEVER) if change.returned > step else change
                    for change in changes
                ]

        return go_back

    def is_settled(self, read: Operation) -> bool:
        """Return whether a final read shows all that is due, so that waiting can change nothing."""
        if read.f == READ_BACK:
            return read.value[1] in possible_values(self._changes[read.value[0]])
        match self._workload:
            case "register":
                # Where several values are possible, the nodes must also agree on one.
                return [read.value[1]] == possible_values(self._changes[read.value[0]])
            case "set" | "repeat":
                return self._elements <= {*read.value}
            case "append":
                lists = self.lists
                return all(lists.get(key, set()) <= {*(seen or ())} for _, key, seen in read.value)
            case "bank":
                return Counter(read.value) == self._balances
            case "queue":
                return read.value is not None or self._elements <= self._delivered
        return True

    def further_write(self) -> Operation | None:
        """Return a write like one that has succeeded under load; None if none has."""
        if self._last_write is None or self._workload not in ("set", "queue", REPEAT):
            return self._last_write
        self._highest += 1  # a store may refuse an element that it has
        if self._workload == REPEAT:
            self._highest = first_of(id_of(self._highest)[0] + 1)
        return replace(self._last_write, value=self._highest)

    @property
    def has_written(self) -> bool:
        """Whether there is a `further_write`."""
        return self._last_write is not None
