"""`Query`: a client's read of one key, or its read-only transaction, which a replica answers from
its state machine without a log entry.
"""

from typing import Any

import msgspec

from reprise.cluster.reference.machine.kv_requests import MicroOperation
from reprise.cluster.reference.machine.machine import StateMachine


class Query(msgspec.Struct, frozen=True):
    """A read of one `key`, or a read-only transaction if `operations` are given.

    A transaction sees the newest state, or that of the timestamp `at`.
    """

    key: str = ""
    operations: tuple[MicroOperation, ...] = ()
    at: int = 0

    @property
    def keys(self) -> tuple[str, ...]:
        return tuple(step.key for step in self.operations) if self.operations else (self.key,)

    def answer(self, machine: StateMachine) -> dict[str, Any]:
        """Return the reply's value with the applied `index` at which it was read.

        Raises StoreFailed.
        """
        if self.operations:
            reply = {"index": machine.applied, "result": machine.look(self.operations, self.at)}
            if machine.versions is not None:
                reply["at"] = self.at or machine.read_timestamp()
            return reply
        return {"index": machine.applied, "value": machine.read(self.key)}
