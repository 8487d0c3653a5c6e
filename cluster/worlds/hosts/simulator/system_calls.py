"""The table of how the deterministic simulator treats each system call, and the seccomp filter that
stops the traced programs (*guests*) at those that it must handle. Pure.

A call is `HARMLESS`, `REPLACED`, `ABSENT` or `IGNORED`, or a method `handles` it. Every other call
ends the run as unknown, so a call that nobody thought of cannot lead to a pass.
"""

from __future__ import annotations

import errno
from collections.abc import Callable
from struct import pack
from typing import TypeVar

from reprise.cluster.worlds.linux import call_numbers

# Two calls are invented, for the runner and for `spins`.
NAMES = call_numbers.NAMES | {1000: "order", 1001: "preempted"}
NUMBERS = {name: number for number, name in NAMES.items()}

HARMLESS = """
close lseek munmap brk rt_sigprocmask rt_sigreturn access pipe mremap mincore madvise shmget shmat
shmdt dup dup2 getpid clone fork vfork semget getdents getcwd chdir fchdir umask getrlimit
getuid getgid setuid setgid geteuid getegid setpgid getppid getpgrp setsid setreuid setregid
getgroups setgroups setresuid getresuid setresgid getresgid getpgid setfsuid setfsgid getsid capget
capset rt_sigpending sigaltstack sched_getparam sched_getscheduler sched_get_priority_max
sched_get_priority_min arch_prctl gettid readahead getxattr lgetxattr fgetxattr listxattr llistxattr
flistxattr epoll_create getdents64 set_tid_address fadvise64 clock_getres epoll_ctl inotify_init
inotify_rm_watch faccessat set_robust_list get_robust_list sync_file_range eventfd
eventfd2 epoll_create1 dup3 pipe2 inotify_init1 seccomp memfd_create membarrier pkey_mprotect
pkey_alloc pkey_free close_range faccessat2 mseal
"""
"""The kernel carries these out: they do not wait and change no disk, and what they tell of this
machine does not change from run to run.
"""

REPLACED = "rseq clone3 statx"
"""These fail with ENOSYS, without a stop: they are frequent, and the C library makes older ones."""

ABSENT = """
openat2 fchmodat2 io_pgetevents io_uring_setup futex_waitv perf_event_open bpf
userfaultfd ptrace mbind set_mempolicy get_mempolicy move_pages migrate_pages ioprio_get
sched_getattr sched_setattr name_to_handle_at add_key request_key keyctl adjtimex clock_adjtime
landlock_create_ruleset cachestat map_shadow_stack statmount listmount tee vmsplice
"""
"""These fail as on an old kernel; most programs then use others. See `refusals`."""

IGNORED = """
sched_setaffinity sched_setparam sched_setscheduler ioprio_set mlock mlock2 mlockall munlock
munlockall
"""
"""These succeed and do nothing."""

PERSONALITY = 0x4040000
"""That of all guests: addresses are not drawn, and the kernel does not take real time off the
timeout of a select or a ppoll.
"""

REAL_PAUSE = 0x5EE9F00D
"""With this as its unused sixth argument, the kernel carries out `pause`; see `debugging`."""

SHORTCUTS = range(0x70003000, 0x70003800, 128)
"""Where the copies of the code of `status_shortcuts` begin; the first call of each passes."""
_FIRST_CALL_BYTES = 7

_LOAD, _IF_EQUAL, _IF_SET, _AND, _RETURN = 0x20, 0x15, 0x45, 0x54, 0x06
_ALLOW, _STOP, _FAIL = 0x7FFF0000, 0x7FF00000, 0x50000
_X86_64 = 0xC000003E
_STOP_ONLY_IF = {
    "epoll_wait": (3, _IF_SET, [0xFFFFFFFF]),  # it has a timeout
    "epoll_pwait": (3, _IF_SET, [0xFFFFFFFF]),
    "fcntl": (1, _IF_EQUAL, [7, 38, 8, 15, 1024]),  # it waits for a lock, or asks for signals
    "ioctl": (1, _IF_SET, [0xAB00]),  # its type is not 0x54, of terminals and all descriptors
    "prctl": (0, _IF_EQUAL, [26]),  # PR_SET_TSC
    "setrlimit": (0, _IF_EQUAL, [0, 1]),  # RLIMIT_CPU, RLIMIT_FSIZE
    "prlimit64": (1, _IF_EQUAL, [0, 1]),
    "pread64": (3, _IF_EQUAL, [0]),  # it may read /dev/urandom; a stop for all would slow databases
    "preadv": (3, _IF_EQUAL, [0]),
    "preadv2": (3, _IF_EQUAL, [0, 0xFFFFFFFF]),
    "mmap": (3, _IF_SET, [1, 0x800]),  # MAP_SHARED, or MAP_DENYWRITE as the loader sets it
    "mprotect": (2, _IF_SET, [2]),  # PROT_WRITE
    "rt_sigaction": (0, _IF_EQUAL, [11]),  # SIGSEGV
}
"""Call -> the argument that is tested, the test, and the values for which a guest stops."""

Handler = Callable[..., None]
_Method = TypeVar("_Method", bound=Handler)


class NotModelled(Exception):
    """A guest did what the simulation cannot follow; the run proves nothing."""


def handles(*names: str, timed: bool = True) -> Callable[[_Method], _Method]:
    """Mark a method as the handler of these calls. It gets the thread and the six arguments.

    It answers the call, or parks the thread and is called again when that wakes, or does nothing:
    then the kernel makes the call. A call that is not `timed` takes no time and lets no other
    thread run, so a run does not depend on how many files a program looks at while it loads its
    libraries.
    """

    def mark(method: _Method) -> _Method:
        vars(method).update(calls=[NUMBERS[name] for name in names], timed=timed)
        return method

    return mark


def seccomp_filter(*, everything: bool) -> bytes:
    """Return the filter as a BPF program; with `everything` guests also stop at harmless calls."""
    lines = [(_LOAD, 0, 0, 4), (_IF_EQUAL, 1, 0, _X86_64), (_RETURN, 0, 0, _FAIL | errno.ENOSYS)]
    lines += [(_LOAD, 0, 0, 0), *_passing_in_shortcuts()]
    for name, (argument, test, values) in _STOP_ONLY_IF.items():
        lines += [(_IF_EQUAL, 0, len(values) + 3, NUMBERS[name]), (_LOAD, 0, 0, 16 + 8 * argument)]
        lines += [(test, len(values) - at, 0, value) for at, value in enumerate(values)]
        lines += [(_RETURN, 0, 0, _ALLOW), (_RETURN, 0, 0, _STOP)]
    results = {REPLACED: _FAIL | errno.ENOSYS, "" if everything else HARMLESS: _ALLOW}
    for names, result in results.items():
        for name in names.split():
            lines += [(_IF_EQUAL, 0, 1, NUMBERS[name]), (_RETURN, 0, 0, result)]
    lines += [(_IF_EQUAL, 0, 3, NUMBERS["pause"]), (_LOAD, 0, 0, 16 + 8 * 5)]
    lines += [(_IF_EQUAL, 0, 1, REAL_PAUSE), (_RETURN, 0, 0, _ALLOW), (_RETURN, 0, 0, _STOP)]
    return b"".join(pack("HBBI", *line) for line in lines)


def _passing_in_shortcuts() -> list[tuple[int, int, int, int]]:
    """Return the lines for newfstatat. They test the two halves of the address after the call."""
    same_in_all = 0xFFFFFFFF & ~(SHORTCUTS[-1] - SHORTCUTS[0])
    return [
        (_IF_EQUAL, 0, 7, NUMBERS["newfstatat"]),
        (_LOAD, 0, 0, 12),
        (_IF_EQUAL, 0, 4, 0),
        (_LOAD, 0, 0, 8),
        (_AND, 0, 0, same_in_all),
        (_IF_EQUAL, 0, 1, SHORTCUTS[0] + _FIRST_CALL_BYTES),
        (_RETURN, 0, 0, _ALLOW),
        (_RETURN, 0, 0, _STOP),
    ]
