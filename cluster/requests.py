"""The requests that the harness sends to a node, and their replies, in any world. Data only.

Every call of a node, of the reference cluster or of a system, ends in a `Reply`. `Request` and
`CrashOrder` are what `World` sends to a node that can be inspected and crashed at named points;
`cluster.reference.node.request_handlers` lists the kinds of request.
"""

from typing import Any, Literal

import msgspec

Status = Literal["ok", "refused", "unknown"]

Durability = Literal["every", "data", "snapshot"]
"""When a node makes its applied index durable; `World.start` can change that."""

BAD_REPLY = "bad reply"
"""The code of a `Reply` if a system reported success with something that nobody wrote."""
MISSING = "refused as missing"
"""The code of a failure with which a system says that it lacks what was asked for."""
NO_CLIENT = "no client"
"""The code of a failure for which nothing was sent, because no client could be made."""
FAILED_ASSERT = "failed assert"
"""The code of a `Reply` if an ``assert`` in the user's client has failed."""
UNCAUGHT = "uncaught "
"""How the code begins if a user's client has raised an error that tells of no outage."""
MISMATCH = "another value was found"
"""The message of a compare-and-set that has compared. Unlike other failures, that is an answer."""
LOCK_IS_HELD = "the lock is held"
TOKEN_REFUSED = "the token was refused"  # noqa: S105 - no secret
"""The failures that are answers of a lock."""
EXPECTED_REFUSAL = "refused as expected"
"""The code of a failure that is an answer to an operation of a promise, such as "sold out"."""


class Request(msgspec.Struct, frozen=True, array_like=True):
    """A request to one node: `kind` selects the handler, `body` holds its arguments."""

    kind: str
    body: dict[str, Any]
    group: int = 0


class Reply(msgspec.Struct, frozen=True, array_like=True):
    """The reply to a request.

    `status`: ``ok``; ``refused`` (definite: it had no effect); ``unknown`` (it may have had an
    effect: timeout, connection lost after sending, node crashed). `code` is the admin status word
    (``FailedPrecondition`` ...) or an error class, `message` a text for people, `leader` a hint,
    `value` the result.
    """

    status: Status
    value: Any = None
    code: str = ""
    message: str = ""
    leader: str = ""

    @property
    def definite(self) -> bool:
        return self.status != "unknown"


class CrashOrder(msgspec.Struct, frozen=True, kw_only=True):
    """What to do at the `nth` matching pass of a crash point from now on.

    `opcode` -1 and `role` ``""`` match everything. `action`: ``kill``, ``power``, ``stall`` (for
    `stall_ns`), or ``error`` for points that make the store fail.
    """

    point: str
    nth: int = 1
    opcode: int = -1
    role: str = ""
    action: Literal["kill", "power", "stall", "error"] = "kill"
    stall_ns: int = 0
    group: int = 0


def ok(value: Any = None) -> Reply:
    """Return a reply for a request that took effect."""
    return Reply(status="ok", value=value)


def refused(code: str, message: str, *, leader: str = "") -> Reply:
    """Return a reply for a request that certainly had no effect."""
    return Reply(status="refused", code=code, message=message, leader=leader)


def unknown(code: str, message: str) -> Reply:
    """Return a reply for a request whose outcome is unknown."""
    return Reply(status="unknown", code=code, message=message)
