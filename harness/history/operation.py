"""`Operation`, the events of a history, as in Jepsen.

A *process* invokes an operation, which completes as ``ok`` (it took effect), ``fail`` (it did not)
or ``info`` (the outcome is unknown). After ``info`` a process never invokes again; its thread
continues as process + concurrency. The nemesis is process ``-1``, and its operations are ``info``
at both ends.
"""

from __future__ import annotations

from typing import Any, Literal

import msgspec

NEMESIS = -1

WRONG_ANSWER = "wrong answer: "
"""How the error of an operation begins to which a node gave an answer that has no meaning."""

SPARE_WRITE, SPARE_DELETE, REVISION, COMPARE = "spare-write", "spare-delete", "revision", "compare"
WRITE_AGAIN, READ_BACK = "write-again", "read-back"
BESIDE_THE_LOAD = (SPARE_WRITE, SPARE_DELETE, REVISION, COMPARE, WRITE_AGAIN, READ_BACK)
"""The operations that the run of a system adds to a workload, most for optional methods of the
client. No read of the workload sees them, so models that do not know them leave them out.
"""
RUNS_OUT = "runs out"
"""The value of an acquire whose holder lets the lease run out, in place of a release."""

Kind = Literal["invoke", "ok", "fail", "info"]


class Operation(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One event of a history.

    `index` counts events from 0 and is -1 before the event is recorded. `time_ns` counts from the
    start of the run. `f` names the operation, and `value` is plain data (JSON types; lists, not
    tuples). `error` is why it did not end ``ok``, `node` the node that answered or got the last
    request. `revision` is what a system numbered it with; 0: nothing.
    """

    index: int = -1
    time_ns: int = -1
    process: int = 0
    type: Kind = "invoke"
    f: str
    value: Any = None
    error: str = ""
    node: str = ""
    revision: int = 0

    @property
    def error_code(self) -> str:
        """The kind of its `error`, which has the form ``code: message``."""
        return self.error.partition(": ")[0]

    @property
    def is_wrong_answer(self) -> bool:
        """Whether a node gave an answer that has no meaning."""
        return self.error.startswith(WRONG_ANSWER)

    def completed(
        self, kind: Kind, value: Any = None, *, error: str = "", node: str = ""
    ) -> Operation:
        """Return the completion of this invocation; a value of None keeps the invoked one."""
        return Operation(
            process=self.process,
            type=kind,
            f=self.f,
            value=self.value if value is None else value,
            error=error,
            node=node or self.node,
        )
