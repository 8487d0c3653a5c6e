"""Decides which thread of a simulated process gets a pending signal, and interrupts its wait.

The kernel keeps the signals of the programs that the deterministic simulator traces. But all their
threads are stopped, so it wakes none, and gives a signal for a process to whichever goes on next.
Linux would prefer the first thread, and so does this module.
"""

from __future__ import annotations

import ctypes
import os
import re
import signal
from collections.abc import Iterable, Iterator
from contextlib import suppress
from struct import Struct, pack, pack_into

from reprise.cluster.worlds.hosts.simulator.guests import CALL, RESULT, Process, Thread
from reprise.cluster.worlds.hosts.simulator.scheduler import ThreadScheduler
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS
from reprise.cluster.worlds.linux.abi import libc, ptrace, read_file

FROM_TIMER = -2
"""An `si_code`."""
INFO, INFO_SIZE = Struct("iii4xiiq"), 128
"""A siginfo: number, errno, code; process or timer, user or overruns; value."""

_FROM_KILL, _PASSED_ON = 0, -100
"""The second code is ours: only a negative one can be sent to another process."""
_GET_INFO, _SET_INFO, _PEEK_INFO = 0x4202, 0x4203, 0x4209
_CHILD_TIMES, _RESTART = 32, -512
_IGNORED_BY_DEFAULT = sum(
    1 << number - 1 for number in (signal.SIGCHLD, signal.SIGCONT, signal.SIGURG, signal.SIGWINCH)
)
_FOR_THE_WRITER = (signal.SIGPIPE, signal.SIGXFSZ)
"""The kernel sends these to a thread, with the code of `kill`."""
_MEMBER, _MASK = re.compile(rb"^tfd: *(\d+)", re.MULTILINE), re.compile(rb"sigmask:\s*(\w+)")


def interrupt(scheduler: ThreadScheduler, threads: Iterable[Thread]) -> None:
    """Let these threads look for a signal; those that have none wait again."""
    for thread in threads:
        thread.signalled = True
        if not thread.suspended:
            scheduler.wake(thread)


def has_signal(thread: Thread, mask: int = 0, wanted: int = 0) -> bool:
    """Return whether the kernel would end the thread's call for a signal.

    `mask` is the address of the signals that the call blocks; `wanted` end it even if blocked.
    """
    own, shared, blocked, ignored, caught = _masks(thread.tid)
    thread.signalled = bool(own | shared)
    if (own | shared) & wanted:
        return True
    if shared and thread.tid != thread.process.pid:
        shared &= ~taken_by_first(thread.process)
    blocked = thread.integer(mask) if mask else blocked
    return bool((own | shared) & ~blocked & ~ignored & (caught | ~_IGNORED_BY_DEFAULT))


def has_action(thread: Thread, number: int) -> bool:
    """Return whether a signal is caught or ignored."""
    *_, ignored, caught = _masks(thread.tid)
    return bool((ignored | caught) >> number - 1 & 1)


def end_for_signal(thread: Thread) -> None:
    """Let a call fail with EINTR, or be made again if the handler has SA_RESTART.

    The kernel decides that, but only after a call that it has made. So it makes a harmless one.
    """
    thread.set({CALL: NUMBERS["getpid"]})
    thread.then = lambda _: thread.set({CALL: thread.number, RESULT: _RESTART})


def taken_by_first(process: Process) -> int:
    """Return the mask of the signals for a process that its first thread gets."""
    has_exited = process.threads[process.pid].number == NUMBERS["exit"]
    return 0 if has_exited else ~_masks(process.pid)[2]


def signals_read(thread: Thread, descriptors: Iterable[int]) -> int:
    """Return the signals that make one of these descriptors ready, also as a member of an epoll.

    A signalfd cannot be polled here: it shows the signals of whoever polls it.
    """
    mask = 0
    for descriptor in descriptors:
        with suppress(FileNotFoundError):
            about = read_file(f"/proc/{thread.tid}/fdinfo/{descriptor}")
            mask |= int(found[1], 16) if (found := _MASK.search(about)) else 0
            members = [int(member) for member in _MEMBER.findall(about)]
            mask |= signals_read(
                thread, [member for member in members if _is_signalfd(thread, member)]
            )
    return mask


def delivered(scheduler: ThreadScheduler, thread: Thread, number: int) -> int:
    """Return the signal with which a thread goes on that has stopped for one; 0: it was passed on
    to the first thread.
    """
    info, process = ctypes.create_string_buffer(INFO_SIZE), thread.process
    thread.request(_GET_INFO, None, info)
    _, own_code, code, sender, _, _ = INFO.unpack_from(info)
    is_for_process = code == _FROM_KILL and number not in _FOR_THE_WRITER
    if code == _PASSED_ON:
        pack_into("ii", info, 4, 0, own_code)
    elif code == FROM_TIMER and (timer := process.timers.get(sender)):
        pack_into("i", info, 20, timer.overruns)
        is_for_process = not timer.tid
    elif number == signal.SIGCHLD and code > 0:
        pack_into("16x", info, _CHILD_TIMES)  # they are real
        is_for_process = True
    if is_for_process and thread.tid != process.pid:
        caught = _masks(thread.tid)[4]
        if (caught & taken_by_first(process)) >> number - 1 & 1:
            pack_into("ii", info, 4, code, _PASSED_ON)
            send(scheduler, process, process.pid, info.raw)
            return 0
    thread.request(_SET_INFO, None, info)
    return number


def send(scheduler: ThreadScheduler, process: Process, tid: int, info: bytes) -> None:
    """Send the signal of a siginfo to a thread, or with a `tid` of 0 to its process."""
    info, number = info.ljust(INFO_SIZE, b"\0"), INFO.unpack_from(info)[0]
    if not tid:
        libc.syscall(NUMBERS["rt_sigqueueinfo"], process.pid, number, info)
        interrupt(scheduler, process.threads.values())
    elif tid in process.threads:
        libc.syscall(NUMBERS["rt_tgsigqueueinfo"], process.pid, tid, number, info)
        interrupt(scheduler, [process.threads[tid]])


def queued(process: Process, tid: int) -> Iterator[tuple[int, ...]]:
    """Yield the `INFO` of each signal that is pending for a thread, or with 0 for its process."""
    info, at = ctypes.create_string_buffer(INFO_SIZE), 0
    while ptrace(_PEEK_INFO, tid or process.pid, pack("QIi", at, not tid, 1), info) == 1:
        yield INFO.unpack_from(info)
        at += 1


def _masks(tid: int) -> list[int]:
    """Return the signals that are pending for a thread and for its process, blocked, ignored and
    caught.
    """
    status = read_file(f"/proc/{tid}/status")
    return [int(word, 16) for word in status[status.index(b"SigPnd") :].split(None, 10)[1:10:2]]


def _is_signalfd(thread: Thread, descriptor: int) -> bool:
    try:
        return os.readlink(f"/proc/{thread.tid}/fd/{descriptor}") == "anon_inode:[signalfd]"
    except FileNotFoundError:
        return False
