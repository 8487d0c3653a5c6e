"""The built-in description of MySQL with Group Replication as a system under test, with three
members. ``-o reads=local`` gives stale reads.

One member is the primary. After most members were down, an operator must form the group again; here
a task does it. By default a primary that is cut off cannot answer reads. Not even
``BEFORE_AND_AFTER`` makes ``reads=local`` linearizable: another member can show a write before the
primary does.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Sequence
from contextlib import closing, suppress
from typing import Any

import msgspec

from reprise.cluster.systems.mariadb import MySQLClient
from reprise.cluster.systems.mysql import MySQL
from reprise.cluster.systems.system import Node

_INTERVAL_S = 1.0
_INSIDE = ("ONLINE", "RECOVERING")
"""States of members of a group."""
_START_TIMEOUT_S = 60
_REJOIN_DELAY_S = 6.0
"""A server that died while it joined is refused for a minute if it tries again before the group
notices that.
"""
_MEMBERS = (
    "select member_host, member_state, "
    "member_role from performance_schema.replication_group_members"
)
_TRANSACTIONS = (
    "select concat(@@gtid_executed, ',', gtid_subtract(received_transaction_set, @@gtid_executed)) "
    "from performance_schema.replication_connection_status where channel_name = "
    "'group_replication_applier'"
)
"""Those that a member has committed, and those that it has received and not applied yet."""


class MySQLGroupReplication(MySQL):
    """A group with a single primary."""

    name = "mysql-group-replication"
    nodes = 3
    options = {
        "group_replication_consistency": (
            "BEFORE",
            "EVENTUAL",
            "BEFORE_ON_PRIMARY_FAILOVER",
            "AFTER",
            "BEFORE_AND_AFTER",
        ),
        "reads": ("primary", "local"),
        **MySQL.options,
    }
    unsafe = {
        **MySQL.unsafe,
        "reads": ("local",),
        "group_replication_consistency": ("EVENTUAL", "BEFORE_ON_PRIMARY_FAILOVER", "AFTER"),
    }
    source = "https://dev.mysql.com/doc/refman/en/group-replication-configuring-consistency-guarantees.html"
    timeout_s = 5
    ready_timeout_s = 60

    def __init__(self, **given: Any) -> None:
        super().__init__(**given)
        self._operator: asyncio.Task[None] | None = None

    def settings(self, node: Node) -> dict[str, Any]:
        return {
            **super().settings(node),
            "server-id": node.number,
            "report-host": node.address,
            # A primary that starts again is no member yet, but others may still send clients there.
            "super-read-only": "ON",
            "gtid-mode": "ON",
            "enforce-gtid-consistency": "ON",
            "plugin-load-add": "group_replication.so",
            "group-replication-group-name": "00000000-0000-11ef-8000-0000000000ff",
            # The other stack, XCOM, listens at a port of its own on all addresses.
            "group-replication-communication-stack": "MYSQL",
            "group-replication-local-address": f"{node.address}:{node.port}",
            "group-replication-group-seeds": ",".join(
                f"{member.address}:{member.port}" for member in node.nodes
            ),
            "group-replication-consistency": self.options["group_replication_consistency"],
            "group-replication-start-on-boot": "OFF",
            "group-replication-autorejoin-tries": 0,
            "group-replication-member-expel-timeout": 0,
            "group-replication-unreachable-majority-timeout": 2,
            "group-replication-message-cache-size": 128 * 2**20,
        }

    async def prepare(self, node: Node) -> None:  # type: ignore[override]
        """Prepare the servers at the same time, which takes seconds for each."""
        await asyncio.to_thread(super().prepare, node)

    def ready(self, node: Node) -> None:  # type: ignore[override]  # plain methods are allowed
        """Return if the member takes part, or waits for `setup`."""
        state = _state(node).own
        if self._operator and state != "ONLINE":
            raise ConnectionError(f"its state is {state}")

    async def setup(self, nodes: Sequence[Node]) -> None:  # type: ignore[override]
        """Form the group and create the tables."""
        errors: dict[str, str] = {}
        self._operator = asyncio.create_task(_operate(nodes, errors))
        try:
            async with asyncio.timeout(self.ready_timeout_s):
                for node in nodes:
                    await _until_online(node)
        except TimeoutError:
            details = "".join(
                f"; the last error of {name}: {text}" for name, text in errors.items()
            )
            late = f"{node.name} was not ONLINE within {self.ready_timeout_s:g} s"
            raise TimeoutError(late + details) from None
        await asyncio.to_thread(super().setup, [await asyncio.to_thread(_primary, nodes[0])])

    async def recover(self, nodes: Sequence[Node]) -> None:
        """A crash state begins without `setup`, and needs the operator too."""
        self._operator = self._operator or asyncio.create_task(_operate(nodes, {}))

    def leader(self, nodes: Sequence[Node]) -> str:
        for node in nodes:
            with suppress(Exception):  # it is down, or in no group
                return _primary(node).name
        return ""

    def client(self, node: Node) -> MySQLClient:
        primary = _primary(node)
        return (
            GroupClient(primary, node) if self.options["reads"] == "local" else MySQLClient(primary)
        )


class MemberState(msgspec.Struct, frozen=True):
    """What a server says about the group."""

    address: str
    members: dict[str, tuple[str, str]]
    """Address -> state and role."""
    transactions: int = 0
    """How many it has received from the group."""

    @property
    def own(self) -> str:
        """The state of the server itself."""
        return self.members.get(self.address, ("OFFLINE", ""))[0]


def _state(node: Node, *, counts: bool = False) -> MemberState:
    """Ask a server about the group, with `counts` about its transactions too. Raises what the
    library raises.
    """
    with closing(MySQLClient(node, database=None)) as client:
        members = {host: (state, role) for host, state, role in client.ask(_MEMBERS)[1]}
        found = str(client.ask(_TRANSACTIONS)[1]) if counts else ""
    ranges = re.findall(r":(\d+)(?:-(\d+))?", found)
    count = sum(int(last or first) - int(first) + 1 for first, last in ranges)
    return MemberState(node.address, members, count)


async def _until_online(node: Node) -> None:
    """Wait until a server is a member of the group."""
    while (await asyncio.to_thread(_state, node)).own != "ONLINE":  # noqa: ASYNC110 - the server has no event for it
        await asyncio.sleep(_INTERVAL_S)


def _primary(node: Node) -> Node:
    """Return the primary that `node` knows. Raises ConnectionError."""
    state = _state(node)
    for peer in node.nodes:
        if state.own == "ONLINE" and state.members.get(peer.address) == ("ONLINE", "PRIMARY"):
            return peer
    raise ConnectionError("there is no primary")


def next_step(own: MemberState, others: Sequence[MemberState | None]) -> str:
    """Return what a server must do: ``join`` the group, ``begin`` a new one, or ``""``: nothing
    yet.

    None stands for a server that does not answer. A new group begins only if all servers answer and
    none is in a group, at the one with the most transactions.
    """
    if own.own in _INSIDE:
        return ""
    for other in filter(None, others):
        states = {state for state, _ in other.members.values()}
        if (
            other.own == "ONLINE"
            and "UNREACHABLE" not in states
            and own.address not in other.members
        ):
            return "join"
    if any(other is None or other.own in _INSIDE for other in others):
        return ""
    first = min(
        [own, *filter(None, others)], key=lambda state: (-state.transactions, state.address)
    )
    return "begin" if first is own else ""


async def _operate(nodes: Sequence[Node], errors: dict[str, str]) -> None:
    """Bring servers back into the group whenever they have left it, or were started again."""
    starts: dict[Node, asyncio.Task[None]] = {}
    while True:
        states = await asyncio.gather(*(asyncio.to_thread(_known_state, node) for node in nodes))
        for node, own in zip(nodes, states, strict=True):
            if own is None or (node in starts and not starts[node].done()):
                continue
            if step := next_step(own, [state for state in states if state is not own]):
                delay_s = _REJOIN_DELAY_S if step == "join" and node in starts else 0
                starts[node] = asyncio.create_task(_start(node, step, delay_s, errors))
        await asyncio.sleep(_INTERVAL_S)


def _known_state(node: Node) -> MemberState | None:
    """Return what a server says about the group, or None if it does not answer."""
    with suppress(Exception):  # it is down or cut off
        return _state(node, counts=True)
    return None


async def _start(node: Node, step: str, delay_s: float, errors: dict[str, str]) -> None:
    """Carry out a step of `next_step`. Note a failure in `errors`, by the name of the node."""
    await asyncio.sleep(delay_s)
    try:
        await asyncio.to_thread(_start_server, node, begin=step == "begin")
    except Exception as error:  # noqa: BLE001 - there is another attempt
        errors[node.name] = str(error)


def _start_server(node: Node, *, begin: bool) -> None:
    """Start Group Replication on a server; with `begin` it is the first member of a new group."""
    with closing(MySQLClient(node, database=None, timeout_s=_START_TIMEOUT_S)) as client:
        client.ask("stop group_replication")
        client.ask("set global group_replication_bootstrap_group = %s", begin)
        client.ask("start group_replication user = 'root'")
        client.ask("set global offline_mode = off")


class GroupClient(MySQLClient):
    """Writes at the primary, and reads at a member."""

    def __init__(self, primary: Node, member: Node) -> None:
        super().__init__(primary)
        self._reader = MySQLClient(member)
        self.read, self.elements = self._reader.read, self._reader.elements  # type: ignore[method-assign]

    def txn(self, operations: list[list[Any]]) -> list[list[Any]]:
        """Carry out a transaction: at the member if it only reads."""
        if all(f == "r" for f, _, _ in operations):
            return self._reader.txn(operations)
        return super().txn(operations)

    def balances(self) -> dict[str, int]:
        """Return the balances at the member."""
        return self._reader.balances()

    def close(self) -> None:
        """Close both connections."""
        super().close()
        self._reader.close()
