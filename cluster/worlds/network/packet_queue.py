"""Delayed, lost, duplicated and reordered packets, on kernels without netem.

A chain in iptables' mangle table has one rule for each bad link; it is replaced in one transaction,
and other packets never leave the kernel. It is called from ``FORWARD`` if the nodes are joined by a
bridge of the run's own, or from ``OUTPUT`` if a node runs on this host. A bridge passes frames
to iptables only if br_netfilter is on; without it `sender_queues` has a queue at each node. With
netem `links_rates` does all this.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from typing import Literal
from zlib import crc32

import msgspec

from cluster.decoding import prepared
from cluster.worlds.errors import WorldFailed
from cluster.worlds.linux.programs import LocalRunner, elevation, in_namespace, module_path
from cluster.worlds.linux.repair_journal import Change, ChangeLog
from cluster.worlds.network.packet_queue_daemon import DOUBLE_MARK, Counts, Order
from cluster.worlds.world import LinkFault

_BRIDGE_SWITCH = "/proc/sys/net/bridge/bridge-nf-call-iptables"
_END_S = 5.0

AddressLink = tuple[str, str]
Hook = Literal["FORWARD", "OUTPUT", "POSTROUTING"]


def iptables_sees_bridges(namespace: str) -> bool:
    """Return whether br_netfilter is loaded, and switched on in this network namespace."""
    try:
        return LocalRunner(namespace)(["cat", _BRIDGE_SWITCH]).strip() == "1"
    except WorldFailed:
        return False


class PacketQueue:
    """One daemon and one chain of rules.

    `namespace` is the network namespace of the nodes' bridge or of the node (``""``: our own).
    """

    def __init__(
        self,
        label: str,
        namespace: str,
        changes: ChangeLog,
        *,
        seed: int,
        hook: Hook = "FORWARD",
    ) -> None:
        """`label` (at most 20 letters and digits) names the chain; `seed` decides all fates."""
        self._hook = hook
        self._chain = f"REPRISE-{label}"
        self._here = LocalRunner(namespace)
        self._changes = changes
        self._change = Change("iptables-chain", self._chain, namespace)
        self._seed = seed
        self._number = 1024 + crc32(f"{os.getpid()}/{label}".encode()) % 60_000
        """The queue's number, one of 65,536. The daemon fails if another process has bound it."""
        self._daemon: subprocess.Popen[bytes] | None = None
        self._counts = Counts()

    def apply(self, faults: Mapping[AddressLink, LinkFault]) -> None:
        """Apply `faults` to packets between these IPv4 addresses. Raises WorldFailed."""
        if self._daemon is None:
            if not faults:
                return
            try:
                self._start()
            except WorldFailed:
                with suppress(WorldFailed):
                    self.close()  # so that the run can go on without such faults
                raise
        order = Order([(source, target, fault) for (source, target), fault in faults.items()])
        self._counts = self._send_order(order)
        self._order = order
        self._here(
            ["iptables-restore", "--noflush"], render_rules(self._chain, self._number, faults)
        )

    def counts(self) -> Counts:
        """Return the counts of the daemon. Raises WorldFailed if it has exited."""
        if self._daemon is not None:
            self._counts = self._send_order(self._order)
        return self._counts

    def close(self) -> None:
        """Remove the rules and end the daemon, which releases held packets.

        Raises WorldFailed if the daemon had exited earlier, because then the faults did not last. A
        second call does nothing.
        """
        try:
            self._changes.undo(self._change)
            self.counts()
        finally:
            daemon, self._daemon = self._daemon, None
            if daemon is not None:
                _end(daemon)

    def _start(self) -> None:
        self._here(["iptables-save", "-t", "mangle"])  # without it nothing could be undone
        words = [
            *elevation(),
            "env",
            f"PYTHONPATH={module_path()}",
            sys.executable,
            "-P",
            "-m",
            "cluster.worlds.network.packet_queue_daemon",
            str(self._number),
            str(self._seed),
        ]
        self._daemon = subprocess.Popen(
            in_namespace(self._here.namespace, words),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            process_group=0,
        )
        self._order = Order([])
        self._send_order(self._order)
        self._changes.open(self._change)
        self._here(["iptables-restore", "--noflush"], render_rules(self._chain, self._number, {}))
        self._here(["iptables", "-w", "-t", "mangle", "-I", self._hook, "-j", self._chain])

    def _send_order(self, order: Order) -> Counts:
        daemon = self._daemon
        assert daemon is not None
        assert daemon.stdin is not None
        assert daemon.stdout is not None
        try:
            daemon.stdin.write(msgspec.json.encode(order) + b"\n")
            daemon.stdin.flush()
            answer = daemon.stdout.readline()
        except BrokenPipeError:
            answer = b""
        if not answer:
            raise WorldFailed(
                f"the packet queue daemon exited with {daemon.wait(_END_S)}; see its standard error"
            )
        return msgspec.json.decode(answer, type=prepared(Counts))


def _end(daemon: subprocess.Popen[bytes]) -> None:
    try:
        daemon.communicate(timeout=_END_S)
    except subprocess.TimeoutExpired:
        daemon.kill()
        daemon.communicate()


def render_rules(chain: str, queue: int, faults: Mapping[AddressLink, LinkFault]) -> str:
    """Return the text for ``iptables-restore --noflush`` that replaces the rules of `chain`."""
    rules = [
        f"-A {chain} -s {source}/32 -d {target}/32 -m mark ! --mark {DOUBLE_MARK:#x}"
        f" -j NFQUEUE --queue-num {queue} --queue-bypass"
        for source, target in faults
    ]
    return "\n".join(["*mangle", f":{chain} - [0:0]", *rules, "COMMIT", ""])
