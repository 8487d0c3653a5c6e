"""Shows the harness a thread that stands at the call at which its node is about to be crashed.

The supervisor starts no tool itself, because a new process would change the ids of later guests.
It sends an `ArmedCall` over its socket, and all guests stand still until the harness answers.
"""

from __future__ import annotations

import os
import pickle
import signal
from contextlib import closing

import msgspec

from cluster.masking.mask import Secrets
from cluster.worlds.disks.recording.native_stacks import NativeStacks
from cluster.worlds.hosts.simulator.debugging import real_id
from cluster.worlds.hosts.simulator.guests import Thread

ARMED_CALL = b"\1"
"""Stands before such a message, and is the answer to it."""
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
    native: tuple[tuple[str, int], ...]
    """See `Stack.native`; the paths are those that the process sees."""
    secrets: Secrets


def show_to_harness(thread: Thread, time_ns: int, secrets: Secrets, outside: str) -> None:
    """Return when the harness has looked at `thread`. `outside` leads to the real root folder."""
    if thread.process.threads.get(thread.tid) is not thread:
        return  # asynchronous I/O, whose thread has gone on
    # The handler of this signal writes to the same socket.
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGALRM})
    try:
        with closing(NativeStacks(in_own_root=True)) as stacks:
            native = stacks.of(thread.tid)
        call = ArmedCall(
            node=thread.node.name,
            time_ns=time_ns,
            pid=real_id(thread.process, outside),
            supervisor=int(os.readlink(f"{outside}/proc/self")),
            pthread=thread.registers[_FS_BASE],
            native=native,
            secrets=secrets,
        )
        with open(0, "wb", closefd=False) as harness:
            harness.write(ARMED_CALL + pickle.dumps(call))
        os.read(0, len(ARMED_CALL))
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
