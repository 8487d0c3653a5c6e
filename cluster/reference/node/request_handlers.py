"""Handlers for requests of clients, administrators and inspectors, by kind of request.

Checks permissions and turns exceptions into replies; the replica does the work. To add a kind of
request, add a method and its row in `RequestHandlers`, and describe it here.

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
``admin.<Method>``        the public methods that administer encryption (`key_requests`)
``inspect.state``         nothing; returns the state of one group
``inspect.register``      ``dek_id``, ``full_node_id``, ``local_epoch``; the leader checks it
``inspect.propose_raw``   ``payload`` in hexadecimal; skips all checks
``inspect.snapshot``      nothing; starts a local snapshot
``crash.arm``             the fields of `CrashOrder`
``crash.disarm``          nothing
``link.cut``              the fields of `process_config.LinkCuts`; replaces earlier cuts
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

import struct
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

import msgspec

from reprise.cluster.reference.encryption.payloads import Registration
from reprise.cluster.reference.machine.admin_gate import AdminNode, answer_admin
from reprise.cluster.reference.machine.entries import encode_entry, encode_registration_payload
from reprise.cluster.reference.machine.halt_check import RegistrationRefused
from reprise.cluster.reference.machine.key_ranges import group_of
from reprise.cluster.reference.machine.kv_requests import (
    encode_kv,
    is_read_only,
    kv_request,
    micro_operations,
)
from reprise.cluster.reference.node.clock import TimestampSource
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.crash_points import UnknownCrashPoint, check_order
from reprise.cluster.reference.node.key_requests import answer_key_request, keys_as_data
from reprise.cluster.reference.node.member_poll import MemberPoll
from reprise.cluster.reference.node.membership import configuration_as_data, parse_change
from reprise.cluster.reference.node.queries import Query
from reprise.cluster.reference.node.replica import Outbox, Replica
from reprise.cluster.reference.raft.core import NotLeader, NotNow, TooManyInFlight
from reprise.cluster.requests import CrashOrder, Reply, Request, ok, refused
from reprise.cluster.trace import ReadAsked

_INVALID_ARGUMENTS = (KeyError, OverflowError, RecursionError, TypeError, ValueError, struct.error)
"""Exceptions that arguments of the wrong type, size or depth raise while a request is read. Nothing
was proposed by then."""

POLL_TIMEOUTS = 2
"""How long members may take to answer before a cutover, in election timeouts."""

_Handler = Callable[[Replica, int, dict[str, Any], int], Reply | None]


class RequestHandlers:
    """Handles the requests to one node's replicas."""

    def __init__(
        self,
        config: NodeConfig,
        replicas: Mapping[int, Replica],
        outbox: Outbox,
        stamps: TimestampSource,
    ) -> None:
        self._config = config
        self._replicas = replicas
        self._outbox = outbox
        self._stamps = stamps
        self._handlers: dict[str, _Handler] = {
            "kv": self._kv,
            "get": self._get,
            "txn": self._txn,
            "status": self._status,
            "membership.change": self._change,
            "membership.transfer": self._transfer,
            "inspect.state": self._inspect,
            "inspect.register": self._register,
            "inspect.propose_raw": self._propose_raw,
            "inspect.snapshot": self._snapshot,
            "crash.arm": self._arm,
            "crash.disarm": self._disarm,
        }

    def request(
        self, number: int, request: Request, now_ns: int, *, members_agree: bool = False
    ) -> None:
        """Handle request `number`; the outbox gets its reply now or later.

        `members_agree`: it was handled before, and every member can take part in its cutover.
        """
        replica = self._replicas.get(request.group)
        reply: Reply | None
        if replica is None and request.group in range(self._config.groups):
            reply = refused("Unavailable", f"group {request.group} of this node has halted")
        elif replica is None:
            reply = refused("InvalidArgument", f"there is no group {request.group} here")
        else:
            try:
                reply = self._dispatch(
                    replica, number, request, now_ns, members_agree=members_agree
                )
            except NotLeader as error:
                reply = refused("NotLeader", str(error), leader=error.leader)
            except (NotNow, TooManyInFlight) as error:
                reply = refused("Unavailable", str(error))
            except _INVALID_ARGUMENTS as error:
                reply = refused(
                    "InvalidArgument", f"{request.kind}: {type(error).__name__}: {error}"
                )
        if reply is not None:
            self._outbox.complete(number, reply)

    def _dispatch(
        self, replica: Replica, number: int, request: Request, now_ns: int, *, members_agree: bool
    ) -> Reply | None:
        kind = request.kind
        if kind.startswith("admin."):
            method = kind.removeprefix("admin.")
            if replica.machine.keys is not None:
                poll = None if members_agree else self._poll(replica, number, request, now_ns)
                return answer_key_request(replica, number, method, request.body, now_ns, poll=poll)
            return self._admin(replica, method)
        handler = self._handlers.get(kind)
        if handler is None:
            return refused(
                "InvalidArgument", f"no request {kind!r}; there are {', '.join(self._handlers)}"
            )
        if kind.startswith("inspect.") and not self._config.inspection:
            return refused("PermissionDenied", "this node was started without inspection")
        if kind.startswith("crash.") and not self._config.crash_points:
            return refused("PermissionDenied", "this node was started without crash points")
        return handler(replica, number, request.body, now_ns)

    def _poll(self, replica: Replica, number: int, request: Request, now_ns: int) -> MemberPoll:
        """Return the question to the other members of all groups; see `member_poll`."""
        members = {
            name: None
            for replica in self._replicas.values()
            for name in replica.raft.configuration.members
            if name != self._config.name
        }
        return MemberPoll(
            number,
            tuple(members),
            partial(self.request, number, request, members_agree=True),
            now_ns=now_ns,
            timeout_ns=POLL_TIMEOUTS * self._config.election_timeout_ns,
            retry_ns=self._config.heartbeat_interval_ns,
        )

    def state(self, group: int) -> dict[str, Any]:
        """Return the live state of one group as plain data."""
        replica = self._replicas[group]
        raft = replica.raft
        machine = replica.machine
        keys = {} if machine.keys is None else {"keys": keys_as_data(machine)}
        return {
            "node": self._config.name,
            "incarnation": self._config.incarnation,
            "group": group,
            "role": raft.role,
            "term": raft.term,
            "leader": raft.leader,
            "commit": raft.commit,
            "applied": machine.applied,
            "durable_applied": machine.store.applied_index(),
            "first_index": raft.first_index,
            "last_index": raft.last_index,
            "snapshot_index": replica.snapshot_index,
            "recovering": machine.recovering,
            "configuration": configuration_as_data(raft.configuration),
            "state_hash": machine.state_hash(),
            "rows": {key.hex(): value.hex() for key, value in machine.registry_rows()},
            **keys,
        }

    def _admin(self, replica: Replica, method: str) -> Reply:
        raft = replica.raft
        caller = AdminNode(node=self._config.name, leads=raft.role == "leader", leader=raft.leader)
        answer = answer_admin(method, caller)
        if answer.code == "OK":
            return ok(answer.value)
        return refused(answer.code, answer.message, leader=raft.leader)

    # -- one method for each kind ------------------------------------------------------------------

    def _check_keys(self, replica: Replica, *keys: str) -> None:
        """Raise ValueError for a key of another group."""
        groups = self._config.groups
        for key in keys:
            if group_of(key, groups) != replica.group:
                raise ValueError(f"key {key!r} belongs to group {group_of(key, groups)}")

    def _kv(self, replica: Replica, number: int, body: dict[str, Any], now_ns: int) -> None:
        if body["op"] == "txn":  # its own key means nothing
            keys = [operation.key for operation in micro_operations(body["value"])]
        else:
            keys = [str(body["key"])]
        self._check_keys(replica, *keys)
        self._propose(replica, number, body, now_ns)

    def _propose(self, replica: Replica, number: int, fields: dict[str, Any], now_ns: int) -> None:
        """Propose a key-value request. Only the leader may set its commit timestamp."""
        if "commit_ts" in fields or ("ttl_ms" in fields and not self._config.mvcc):
            raise ValueError("commit_ts is set by the leader, and ttl_ms needs versions")
        payload = encode_kv(kv_request(fields))
        replica.propose(number, encode_entry(number, payload), now_ns)

    def _get(self, replica: Replica, number: int, body: dict[str, Any], now_ns: int) -> None:
        query = Query(key=str(body["key"]))
        self._check_keys(replica, query.key)
        if body.get("stale", False):
            replica.read_here(number, query, int(body.get("at_least", 0)), now_ns)
        else:
            self._read(replica, number, query, now_ns)

    def _read(self, replica: Replica, number: int, query: Query, now_ns: int) -> None:
        if replica.probe.tracing:
            replica.probe.emit(
                ReadAsked(
                    node=self._config.name,
                    incarnation=self._config.incarnation,
                    group=replica.group,
                    request=number,
                )
            )
        replica.read(number, query, now_ns)

    def _txn(self, replica: Replica, number: int, body: dict[str, Any], now_ns: int) -> None:
        """Read if the transaction only reads; else propose it."""
        operations = micro_operations(body["operations"])
        self._check_keys(replica, *(operation.key for operation in operations))
        at = int(body.get("at", 0))
        if at and not (self._config.mvcc and is_read_only(operations)):
            raise ValueError("only reads of a store with versions can have a timestamp")
        if is_read_only(operations):
            query = Query(operations=operations, at=at)
            if body.get("stale", False):
                replica.read_here(number, query, int(body.get("at_least", 0)), now_ns)
            else:
                self._read(replica, number, query, now_ns)
            return
        fields = {"client": body["client"], "sequence": body["sequence"], "op": "txn", "key": ""}
        if "ttl_ms" in body:
            fields["ttl_ms"] = body["ttl_ms"]
        self._propose(replica, number, {**fields, "value": operations}, now_ns)

    def _status(self, replica: Replica, number: int, body: dict[str, Any], now_ns: int) -> Reply:
        raft = replica.raft
        return ok(
            {
                "node": self._config.name,
                "incarnation": self._config.incarnation,
                **msgspec.structs.asdict(self._stamps.take()),
                "role": raft.role,
                "term": raft.term,
                "leader": raft.leader,
                "commit": raft.commit,
                "applied": replica.machine.applied,
                "configuration": configuration_as_data(raft.configuration),
            }
        )

    def _change(self, replica: Replica, number: int, body: dict[str, Any], now_ns: int) -> None:
        change, expected_index = parse_change(body, self._config.reachable)
        replica.change(number, change, expected_index, now_ns)

    def _transfer(
        self, replica: Replica, number: int, body: dict[str, Any], now_ns: int
    ) -> Reply | None:
        return replica.transfer(number, str(body["target"]), now_ns)

    def _inspect(self, replica: Replica, number: int, body: dict[str, Any], now_ns: int) -> Reply:
        return ok(self.state(replica.group))

    def _register(
        self, replica: Replica, number: int, body: dict[str, Any], now_ns: int
    ) -> Reply | None:
        """Propose a registration if the leader's check allows it.

        The check (`halt_check`) refuses a registration that would halt the replicas.
        """
        registration = Registration(
            dek_id=int(body["dek_id"]),
            full_node_id=int(body["full_node_id"]),
            local_epoch=int(body["local_epoch"]),
        )
        payload = encode_registration_payload(registration)
        try:
            replica.check_registration(registration)
        except RegistrationRefused as refusal:
            return refused(refusal.code, str(refusal))
        replica.propose(number, encode_entry(number, payload), now_ns)
        return None

    def _propose_raw(
        self, replica: Replica, number: int, body: dict[str, Any], now_ns: int
    ) -> None:
        payload = body["payload"]
        replica.propose(number, encode_entry(number, bytes.fromhex(payload)), now_ns)

    def _snapshot(self, replica: Replica, number: int, body: dict[str, Any], now_ns: int) -> Reply:
        return ok({"started": replica.start_snapshot()})

    def _arm(self, replica: Replica, number: int, body: dict[str, Any], now_ns: int) -> Reply:
        order = msgspec.convert(body, CrashOrder)
        try:
            check_order(order)
        except UnknownCrashPoint as error:
            return refused("InvalidArgument", str(error))
        replica.probe.arm(order)
        return ok()

    def _disarm(self, replica: Replica, number: int, body: dict[str, Any], now_ns: int) -> Reply:
        replica.probe.disarm()
        return ok()
