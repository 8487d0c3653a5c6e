"""Registers: read, write and compare-and-set on a few keys, which must be linearizable.

Operations: ``read`` [key, None], completed with [key, value]; ``write`` [key, value]; ``cas`` [key,
[old, new]]. Every value is written by one operation only, so a read shows which write it saw.
Writes and compare-and-sets go to the leader, reads to any node. At the end, with all faults healed,
every process reads every key. Source: Jepsen's ``linearizable-register``.
"""

from collections.abc import Mapping
from typing import Annotated, Any

import msgspec

from reprise.cluster.worlds.tape import Stream
from reprise.harness.generator import PENDING, Answer, Context, Generator, each_thread
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Percent


class _Load(msgspec.Struct, frozen=True):
    """An endless mix. `number` is the next value to write, `seen[i]` the value last seen of
    `keys[i]`.

    The values seen only make some compare-and-sets succeed.
    """

    keys: tuple[str, ...]
    read_percent: int
    cas_percent: int
    seen: tuple[Any, ...]
    number: int = 1

    def operation(self, context: Context) -> Answer:
        """See `Generator`."""
        process = context.some_free_process()
        if process is None:
            return PENDING
        value: Any
        position, percent = context.random.below(len(self.keys)), context.random.below(100)
        f, value, left = "read", None, self
        if percent >= self.read_percent:
            f, value = "write", self.number
            left = msgspec.structs.replace(self, number=self.number + 1)
            if percent < self.read_percent + self.cas_percent:
                f, value = "cas", [self.seen[position], self.number]
        operation = Operation(
            time_ns=context.time_ns, process=process, f=f, value=[self.keys[position], value]
        )
        return operation, left

    def update(self, context: Context, event: Operation) -> Generator:
        """See `Generator`."""
        if event.type != "ok" or event.f not in ("read", "write", "cas"):
            return self
        key, value = event.value
        if event.f == "cas":
            value = value[1]
        position = self.keys.index(key)
        seen = (*self.seen[:position], value, *self.seen[position + 1 :])
        return msgspec.structs.replace(self, seen=seen)


def register_load(keys: tuple[str, ...], read_percent: int, cas_percent: int) -> Generator:
    """Return an endless mix of operations on `keys`."""
    return _Load(keys, read_percent, cas_percent, (None,) * len(keys))


OPTIONS: dict[str, Any] = {
    "keys": Annotated[int, msgspec.Meta(ge=1, le=100)],
    "read_percent": Percent,
    "cas_percent": Percent,
}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {
        "keys": 1 + draw.below(4),
        "read_percent": (20, 50, 70)[draw.below(3)],
        "cas_percent": (0, 10, 20)[draw.below(3)],
        **options,
    }


def operations(options: Mapping[str, Any], keys: tuple[str, ...] = ()) -> Workload:
    """Return the workload without client and checkers, on `keys` or else on ``r0``, ``r1`` ...

    Options: `keys` (how many), `read_percent`, `cas_percent`; the other operations are writes.
    """
    keys = keys or tuple(f"r{number}" for number in range(options["keys"]))
    return Workload(
        name="register",
        generator=register_load(keys, options["read_percent"], options["cas_percent"]),
        final_generator=each_thread([{"f": "read", "value": [key, None]} for key in keys]),
        options=options,
    )
