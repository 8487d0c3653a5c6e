"""A single node without a world: the lab stores its messages and replies, and tests can inspect its
disk.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from reprise.cluster.reference.encryption.identity import full_node_id
from reprise.cluster.reference.encryption.payloads import Registration
from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.machine.entries import encode_registration_payload
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.node import ReferenceNode
from reprise.cluster.reference.probe import SimulatedCrash
from reprise.cluster.reference.raft.messages import Message
from reprise.cluster.reference.storage.sim_disk import SimDisk
from reprise.cluster.requests import CrashOrder, Reply, Request
from reprise.cluster.trace import Event

MS = 1_000_000


living: list[Lab] = []
"""Every lab since the last `end_all`: a test may leave its node running."""


def end_all() -> None:
    """End what is still running, as the end of a process would."""
    while living:
        lab = living.pop()
        if lab.node is not None:
            lab.die()


class Lab:
    """One node on one disk over many incarnations. `sent` and `answers` hold what left, with the
    state of the disk at that moment.
    """

    def __init__(self, name: str = "n1", peers: tuple[str, ...] = ("n1",), **config: Any) -> None:
        self.disk = SimDisk()
        self.config = NodeConfig(
            **{
                "name": name,
                "peers": peers,
                "election_timeout_ns": 100 * MS,
                "heartbeat_interval_ns": 20 * MS,
                "inspection": True,
                "crash_points": True,
                **config,
            }
        )
        self.now_ns = 0
        self.lives = 0
        self.node: ReferenceNode | None = None
        self.sent: list[tuple[Message, list[str]]] = []
        self.answers: dict[int, Reply] = {}
        self.dirty_at_answer: dict[int, list[str]] = {}
        self.trace: list[Event] = []
        self._numbers = 0
        self.kek: Any = None
        living.append(self)

    # -- the outbox --------------------------------------------------------------------------------

    def send(self, group: int, message: Message) -> None:
        self.sent.append((message, self.disk.unsynced(f"g{group}/wal")))

    def complete(self, request: int, reply: Reply) -> None:
        self.answers[request] = reply
        self.dirty_at_answer[request] = self.disk.unsynced("g0")

    # -- incarnations ------------------------------------------------------------------------------

    def start(
        self, *orders: CrashOrder, parts: Components | None = None, **changes: Any
    ) -> ReferenceNode:
        """Start the next incarnation; raises what opening raises."""
        self.lives += 1
        fields = {**changes, "incarnation": self.lives}
        config = NodeConfig(**{**_fields(self.config), **fields})
        self.node = ReferenceNode.open(
            config,
            disk=self.disk,
            parts=parts or Components(),
            outbox=self,
            crash_action=_strike,
            sink=self.trace.append,
            orders=orders,
            below=lambda bound: bound // 2,
            now_ns=self.now_ns,
            wall_ns=lambda: self.now_ns,
            kek=self.kek,
        )
        return self.node

    def lead(self) -> ReferenceNode:
        """Start a cluster of one and let it elect itself."""
        node = self.start()
        self.wake(400 * MS)
        return node

    def die(self, *, power: bool = False) -> None:
        """End the incarnation; with `power` everything un-synced is gone."""
        if power:
            self.disk.power_loss(None)
        else:
            self.disk.kill()
        if self.node is not None:
            self.node.abandon()
        self.node = None

    def wake(self, later_ns: int) -> None:
        """Let time pass."""
        assert self.node is not None
        self.now_ns += later_ns
        self.node.wake(self.now_ns)

    def receive(self, message: Message) -> None:
        """Hand in a peer's message."""
        assert self.node is not None
        self.node.receive(0, message, self.now_ns)
        self.node.work(self.now_ns)

    def ask(self, kind: str, group: int = 0, **body: Any) -> Reply | None:
        """Ask, let the node work, and return the answer if there is one by now."""
        assert self.node is not None
        self._numbers += 1
        self.node.request(self._numbers, Request(kind, body, group), self.now_ns)
        self.node.work(self.now_ns)
        return self.answers.get(self._numbers)

    def put(self, key: str, value: Any, sequence: int) -> Reply | None:
        return self.ask("kv", client="c", sequence=sequence, op="put", key=key, value=value)

    def register(self, writer: str, epoch: int, dek_id: int = 1) -> Reply | None:
        return self.ask(
            "inspect.register",
            dek_id=dek_id,
            full_node_id=full_node_id(writer),
            local_epoch=epoch,
        )

    def poison(self, writer: str, epoch: int, dek_id: int = 1) -> Reply | None:
        registration = Registration(
            dek_id=dek_id, full_node_id=full_node_id(writer), local_epoch=epoch
        )
        return self.ask(
            "inspect.propose_raw", payload=encode_registration_payload(registration).hex()
        )


def write_out(lab: Lab, folder: Path, parent: str = "") -> None:
    """Write the disk of a lab to real files."""
    folder.mkdir(exist_ok=True)
    for name in lab.disk.list(parent):
        path = f"{parent}/{name}" if parent else name
        try:
            file = lab.disk.open(path)
        except IsADirectoryError:
            write_out(lab, folder / name, path)
            continue
        (folder / name).write_bytes(file.read(0, file.size()))
        file.close()


def _fields(config: NodeConfig) -> dict[str, Any]:
    return {name: getattr(config, name) for name in config.__struct_fields__}


def _strike(order: CrashOrder) -> None:
    raise SimulatedCrash(order.point, order.action)
