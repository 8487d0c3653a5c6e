"""Requests that a node accepts, and its replies. Data only.

Kinds of requests (`Request.kind`) and their `body`:

========================  ==========================================================================
``kv``                    ``client``, ``sequence``, ``op`` (put, delete, cas, append), ``key``,
                          ``value``, ``expected``; with versions also ``ttl_ms``
``get``                   ``key``; a linearizable read at any node; with ``stale`` a read of the
                          node's own state, once its applied index has reached ``at_least``
``txn``                   ``operations``, an atomic list of ``[op, key, value]`` (`MicroOperation`);
                          ``client``, ``sequence``; with only ``r`` and ``compare`` it is a
                          linearizable read at any node and needs no ``client`` and ``sequence``,
                          but may have ``stale`` and ``at_least`` like ``get``; with versions also
                          ``ttl_ms``, or ``at``, the timestamp to read at (0: now)
``status``                nothing; returns role, term, leader, applied and commit index and
                          configuration of the group, ``wall_ns`` (the wall clock) and ``stamp_ns``
                          (a timestamp later than all earlier ones of this incarnation)
``membership.change``     ``adds`` (learners), ``promotes``, ``removes``: lists of names, changed
                          together; ``expected_index``, the required index of the present
                          configuration
``membership.transfer``   ``target``: the voter that is to lead
``admin.<Method>``        the public admin surface of the encryption design; methods that change
                          state are refused
``inspect.state``         nothing; returns the state of one group (specification, O6)
``inspect.register``      ``dek_id``, ``full_node_id``, ``local_epoch``; the leader checks it
``inspect.propose_raw``   ``payload`` in hexadecimal; skips all checks
``inspect.snapshot``      nothing; starts a local snapshot
``crash.arm``             the fields of `CrashOrder`
``crash.disarm``          nothing
``link.cut``              the fields of `cluster.reference.node.process_config.Cuts`; replaces earlier cuts
``link.heal``             nothing
``clock.rate``            ``drift_ppm``: how much faster the node's monotonic clock runs from now on
========================  ==========================================================================

The reply to ``kv`` and ``txn`` holds the ``result`` (`KvResponse`) and the log ``index`` at which
it was computed; the reply to ``get`` holds ``index`` and ``value``. With versions, the reply to a
transaction that only reads also holds its timestamp ``at``.

A node refuses ``inspect.*`` and ``crash.*`` unless its configuration allows them. ``link.*`` and
``clock.*`` need the same permission as ``crash.*``; the process shell (`server`) handles them, not
the node.
"""

from __future__ import annotations

from typing import Any, Literal

import msgspec

__all__ = ["CrashOrder", "Reply", "Request", "Status", "ok", "refused", "unknown"]

Status = Literal["ok", "refused", "unknown"]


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
        """Whether the outcome is known."""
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
