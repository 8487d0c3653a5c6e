"""Lets the harness read the stacks of simulated programs, for the report of a failing run.

That happens when a thread stands at the system call at which its node is about to be crashed (an
`ArmedCall`), and when whole nodes may be stuck (a `Look`). The simulator's supervisor starts no
tool itself, because a new process would change the ids of later *guests* (the programs that it
traces). It sends a message to the harness outside, and all guests stand still until that answers.
"""

from __future__ import annotations

import os
import pickle
import signal
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager

import msgspec

from reprise.cluster.masking.mask import Secrets
from reprise.cluster.worlds.disks.recording.native_stacks import NativeStacks
from reprise.cluster.worlds.hosts.simulator.debugging import real_id
from reprise.cluster.worlds.hosts.simulator.guests import GuestNode, Thread
from reprise.cluster.worlds.hosts.simulator.links import CLIENTS
from reprise.cluster.worlds.hosts.simulator.network import GuestNetwork
from reprise.cluster.worlds.hosts.simulator.tcp_sockets import ESTABLISHED, LISTEN, TcpSocket
from reprise.cluster.worlds.look import ConnectionView, Look, NativeStack, NodeView

ARMED_CALL = b"\1"
"""Stands before such a message, and is the answer to it."""
_THREADS_MAX = 64
_FS_BASE = 21
"""The register in which the C library keeps the ``pthread_t``."""


class ArmedCall(msgspec.Struct, frozen=True, kw_only=True):
    """A stopped thread. Ids of processes are those of the real machine."""

    node: str
    time_ns: int
    """Since the load began."""
    pid: int
    supervisor: int
    pthread: int
    native: NativeStack
    secrets: Secrets


def show_to_harness(thread: Thread, time_ns: int, secrets: Secrets, outside: str) -> None:
    """Return when the harness has looked at `thread`. `outside` leads to the real root folder."""
    if thread.process.threads.get(thread.tid) is not thread:
        return  # asynchronous I/O, whose thread has gone on
    with _undisturbed() as stacks:
        call = ArmedCall(
            node=thread.node.name,
            time_ns=time_ns,
            pid=real_id(thread.process, outside),
            supervisor=int(os.readlink(f"{outside}/proc/self")),
            pthread=thread.registers[_FS_BASE],
            native=stacks.of(thread.tid),
            secrets=secrets,
        )
        _show(call)


def show_nodes(
    nodes: Iterable[GuestNode],
    network: GuestNetwork,
    span_ns: tuple[int, int],
    secrets: Secrets,
    outside: str,
) -> None:
    """Return when the harness has looked at `nodes`. The load has lasted for `span_ns`."""
    began_ns, now_ns = span_ns
    with _undisturbed() as stacks:
        views = [
            NodeView(
                node=node.name,
                pids=tuple(real_id(process, outside) for process in node.processes.values()),
                connections=dict(_connections(node, network, began_ns)),
                listeners=frozenset(listener.inode for listener in _listeners(node, network)),
                native={
                    thread.tid: stacks.of(thread.tid) for thread in node.threads()[:_THREADS_MAX]
                },
            )
            for node in nodes
            if node.processes
        ]
        supervisor = int(os.readlink(f"{outside}/proc/self"))
        time_ns = now_ns - began_ns
        _show(Look(time_ns=time_ns, nodes=tuple(views), secrets=secrets, supervisor=supervisor))


def _listeners(node: GuestNode, network: GuestNetwork) -> list[TcpSocket]:
    # Not `open_at`, whose sweep would free ports earlier than in a run without a look.
    sockets = network.sockets.by_inode.values()
    return [socket for socket in sockets if socket.node is node and socket.state == LISTEN]


def _connections(
    node: GuestNode, network: GuestNetwork, began_ns: int
) -> Iterator[tuple[int, ConnectionView]]:
    for end in network.ends.values():
        is_to_peer = end.node is node and end.link[1] not in (CLIENTS, node.name)
        if is_to_peer and end.guest.state == ESTABLISHED:
            is_incoming = end.serial > end.other.serial
            connection = ConnectionView(
                peer=end.link[1],
                port=(end if is_incoming else end.other).guest.address[1],
                is_incoming=is_incoming,
                is_dead=end.other.socket is None and not end.other.packets,
                quiet_since_ns=max(end.sent_ns, end.received_ns) - began_ns,
                is_unanswered=end.sent_ns >= end.received_ns,
            )
            yield end.guest.inode, connection


@contextmanager
def _undisturbed() -> Iterator[NativeStacks]:
    # The handler of this signal writes to the same socket.
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGALRM})
    try:
        with closing(NativeStacks(in_own_root=True)) as stacks:
            yield stacks
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def _show(what: ArmedCall | Look) -> None:
    with open(0, "wb", closefd=False) as harness:
        harness.write(ARMED_CALL + pickle.dumps(what))
    os.read(0, len(ARMED_CALL))
