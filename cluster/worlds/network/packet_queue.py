"""Delays, drops, duplicates and reorders packets between nodes in a daemon behind a netfilter
queue, where netem cannot do that (see `link_plan`).

A chain in the mangle table of iptables, and one in that of ip6tables, hand the packets of bad links
to a daemon. Each is replaced in one transaction, and other packets never leave the kernel.
"""

from __future__ import annotations

import os
import select
import subprocess
import sys
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from typing import Literal
from zlib import crc32

import msgspec

from reprise.cluster.python_path import module_path
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.programs import LocalRunner, elevation, in_namespace
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, HostChange
from reprise.cluster.worlds.network.packet_queue_daemon import PacketCounts, QueueOrder
from reprise.cluster.worlds.network.packet_queue_duplicates import DOUBLE_MARK
from reprise.cluster.worlds.network.packet_queue_fates import OTHER_ADDRESSES, AddressLink, Receiver
from reprise.cluster.worlds.waits import TOOL_S
from reprise.cluster.worlds.world import LinkFault

__all__ = ["REPORTED_GAPS", "AddressLink", "Hook", "PacketQueue", "render_rules", "report_gap"]

REPORTED_GAPS: list[str] = []
"""What the hosts of this process cannot do. The results of a run with bad links say that too."""
_END_S = 5.0
_FINDS_NEIGHBOURS = ("neighbour-solicitation", "neighbour-advertisement")

Hook = Literal["FORWARD", "OUTPUT", "POSTROUTING", "PREROUTING"]


class PacketQueue:
    """One daemon and its rules.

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
        self._rules: dict[str, str] = {}
        """``iptables`` or ``ip6tables`` -> the rules of its chain."""
        self._seed = seed
        self._number = 1024 + crc32(f"{os.getpid()}/{label}".encode()) % 60_000
        """The queue's number, one of 65,536. The daemon fails if another process has bound it."""
        self._daemon: subprocess.Popen[bytes] | None = None
        self._counts = PacketCounts()
        self.gap = ""
        """Which packets this host cannot queue, and why."""

    def apply(
        self, faults: Mapping[AddressLink, LinkFault], receiver: Receiver | None = None
    ) -> None:
        """Apply `faults`; see `QueueOrder`. Raises WorldFailed.

        Most programs send nothing to other addresses. If only these are asked for and the host
        cannot do it, that is a `gap`.
        """
        is_needed = any(target != OTHER_ADDRESSES for _, target in faults)
        if self._daemon is None and (not faults or (self.gap and not is_needed)):
            return
        try:
            if self._daemon is None:
                self._start()
            self._give(faults, receiver)
        except WorldFailed as failure:
            has_worked = any(self._rules.values())
            if not has_worked:
                with suppress(WorldFailed):
                    self.close()  # so that the run can go on without such faults
            if is_needed or has_worked:
                raise
            self.gap = f"multicasts, broadcasts and packets to added addresses: {failure}"

    def _give(self, faults: Mapping[AddressLink, LinkFault], receiver: Receiver | None) -> None:
        order = QueueOrder([(*link, fault) for link, fault in faults.items()], receiver)
        self._counts = self._send_order(order)
        self._order = order
        for program, present in self._rules.items():
            is_ipv6 = program == "ip6tables"
            rules = render_rules(self._chain, self._number, faults, receiver, is_ipv6=is_ipv6)
            if rules != present:
                self._here([f"{program}-restore", "--noflush"], rules)
                self._rules[program] = rules

    def counts(self) -> PacketCounts:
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
            with ExitStack() as each:
                each.callback(self.counts)
                while self._rules:
                    each.callback(self._changes.undo, self._change(self._rules.popitem()[0]))
        finally:
            daemon, self._daemon = self._daemon, None
            if daemon is not None:
                _end(daemon)

    def _start(self) -> None:
        self._add_chain("iptables")
        try:
            self._add_chain("ip6tables")
        except WorldFailed as failure:
            if self._rules.pop("ip6tables", None) is not None:
                with suppress(WorldFailed):
                    self._changes.undo(self._change("ip6tables"))
            self.gap = f"packets of IPv6: {failure}"
        command = [
            *elevation(),
            "env",
            f"PYTHONPATH={module_path()}",
            sys.executable,
            "-P",
            "-m",
            "reprise.cluster.worlds.network.packet_queue_daemon",
            str(self._number),
            str(self._seed),
        ]
        self._daemon = subprocess.Popen(
            in_namespace(self._here.namespace, command),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            process_group=0,
        )
        self._order = QueueOrder([])
        self._send_order(self._order)

    def _add_chain(self, program: str) -> None:
        self._here([f"{program}-save", "-t", "mangle"])  # without it nothing could be undone
        self._changes.open(self._change(program))
        self._rules[program] = ""
        script = f"*mangle\n:{self._chain} - [0:0]\n-I {self._hook} -j {self._chain}\nCOMMIT\n"
        self._here([f"{program}-restore", "--noflush"], script)

    def _change(self, program: str) -> HostChange:
        return HostChange(f"{program}-chain", self._chain, self._here.namespace)

    def _send_order(self, order: QueueOrder) -> PacketCounts:
        daemon = self._daemon
        assert daemon is not None
        assert daemon.stdin is not None
        assert daemon.stdout is not None
        try:
            daemon.stdin.write(msgspec.json.encode(order) + b"\n")
            daemon.stdin.flush()
            if not select.select([daemon.stdout], [], [], TOOL_S)[0]:
                daemon.kill()
                raise WorldFailed(f"the packet queue daemon has not answered within {TOOL_S:g} s")
            answer = daemon.stdout.readline()
        except BrokenPipeError:
            answer = b""
        if not answer:
            raise WorldFailed(
                f"the packet queue daemon exited with {daemon.wait(_END_S)}; see its standard error"
            )
        return msgspec.json.decode(answer, type=PacketCounts)


def _end(daemon: subprocess.Popen[bytes]) -> None:
    try:
        daemon.communicate(timeout=_END_S)
    except subprocess.TimeoutExpired:
        daemon.kill()
        daemon.communicate()


def report_gap(gap: str) -> None:
    """Tell the user of a `PacketQueue.gap`, once."""
    message = f"bad links do not delay, duplicate or slow down {gap}"
    if gap and message not in REPORTED_GAPS:
        REPORTED_GAPS.append(message)
        sys.stderr.write(f"reprise: {message}\n")


def render_rules(
    chain: str,
    queue: int,
    faults: Mapping[AddressLink, LinkFault],
    receiver: Receiver | None = None,
    *,
    is_ipv6: bool = False,
) -> str:
    """Return the text for ``iptables-restore --noflush`` that replaces the rules of `chain`.

    They take the same packets for a link as those of `links`.
    """
    to_queue = f"-m mark ! --mark {DOUBLE_MARK:#x} -j NFQUEUE --queue-num {queue} --queue-bypass"
    direct = [link for link in faults if link[1] != OTHER_ADDRESSES and not is_ipv6]
    rules = [f"-s {source}/32 -d {target}/32 {to_queue}" for source, target in direct]
    if receiver is not None and faults:
        frames = {
            sender: f"-m mac --mac-source {mac}" for sender, mac in receiver.nodes.items() if mac
        }
        senders = [source for source, target in faults if target == OTHER_ADDRESSES]
        rules.append("-i lo -j RETURN")
        if is_ipv6:
            rules += [f"-p icmpv6 --icmpv6-type {kind} -j RETURN" for kind in _FINDS_NEIGHBOURS]
        else:
            rules += [
                f"-d {to}/32 {frames[sender]} {to_queue}"
                for sender, to in direct
                if sender in frames
            ]
            rules += [f"-d {address}/32 -j RETURN" for address in receiver.nodes]
            rules += [f"-s {source}/32 {to_queue}" for source in senders]
        rules += [f"{frames[source]} {to_queue}" for source in senders if source in frames]
    lines = [f"-A {chain} {rule}" for rule in rules]
    return "\n".join(["*mangle", f":{chain} - [0:0]", *lines, "COMMIT", ""])
