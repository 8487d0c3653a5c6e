"""Signals, timers, futexes and the calls that wait do the same on Linux and in the simulator.

No program depends on who is faster: a signal that must meet a wait is sent again and again.
"""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from beside_linux import TOOLS, check_on_both, printed
from simulator_lab import python, simulated, start

pytestmark = [pytest.mark.slow, pytest.mark.real]

WAITS = """
def lock(command):
    file = os.open("a", os.O_RDWR | os.O_CREAT)
    if command:
        return lambda: raw("fcntl", file, command, memory("hh28x", fcntl.F_WRLCK, 0))
    return lambda: raw("flock", file, fcntl.LOCK_EX)
def held(take):
    out, into = os.pipe()
    pid = child(lambda: (take(), os.write(into, b"x"), time.sleep(100)))
    os.read(out, 1)
    return pid
def waits():
    stop = lambda pid: lambda: os.kill(pid, signal.SIGKILL)
    yield (lambda: raw("wait4", pid)), stop(pid := held(int))
    yield (lambda: raw("waitid", os.P_PID, pid, 0, os.WEXITED)), stop(pid := held(int))
    for command in (0, fcntl.F_SETLKW, fcntl.F_OFD_SETLKW):
        pid = held(lambda: lock(command)())
        yield lock(command), stop(pid)
        os.kill(pid, signal.SIGKILL), os.waitpid(pid, 0), os.unlink("a")
    libc.sem_init(semaphore := memory("32x"), 0, 0)
    yield (lambda: checked(libc.sem_wait(semaphore))), lambda: libc.sem_post(semaphore)
    out, into = os.pipe()
    yield (lambda: raw("read", out, memory("x"), 1)), lambda: os.write(into, b"x")
    listener = socket.create_server(("127.0.0.1", 0))
    yield (lambda: raw("accept", listener.fileno())), (
        lambda: socket.create_connection(listener.getsockname()))
def tick(restarts):
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.siginterrupt(signal.SIGALRM, not restarts)
    signal.setitimer(signal.ITIMER_REAL, 0.005, 0.005)
"""
SIGNAL_CALLS = """
wait4 waitid flock fcntl kill tkill tgkill rt_sigqueueinfo rt_tgsigqueueinfo pause rt_sigsuspend
pidfd_open pidfd_send_signal rt_sigtimedwait signalfd signalfd4 nanosleep clock_nanosleep exit
exit_group execve execveat
"""
SIGNALS = {
    "a handler ends a wait": (
        WAITS + "tick(False)\nfor wait, end in waits():\n    attempt(wait), end()",
        "EINTR EINTR EINTR EINTR EINTR EINTR EINTR EINTR",
    ),
    "with SA_RESTART the wait goes on": (
        WAITS
        + """
tick(True)
for wait, end in waits():
    other = beside(lambda: (time.sleep(0.02), end()))
    attempt(wait), other.join()
""",
        "ok ok ok ok ok ok ok ok",
    ),
    "but never a sleep, a poll or a wait with a timeout": (
        WAITS
        + """
tick(True)
long, epoll, nothing = lambda: memory("qq", 100, 0), select.epoll(), memory("q")
tried("pause"), tried("rt_sigsuspend", nothing, 8), tried("rt_sigtimedwait", nothing, 0, 0, 8)
tried("nanosleep", long(), left := memory("qq")), show(0 < struct.unpack("qq", left)[0] <= 100)
tried("clock_nanosleep", 1, 0, long()), tried("poll", 0, 0, -1), tried("select", 0, 0, 0, 0, long())
tried("epoll_wait", epoll.fileno(), memory("12x"), 1, -1), tried("futex", nothing, 128, 0, long())
""",
        "EINTR EINTR EINTR EINTR True EINTR EINTR EINTR EINTR EINTR",
    ),
    "the first thread gets a signal for its process": (
        """
signal.signal(signal.SIGUSR1, lambda *_: None)
for send in (os.kill, lambda *both: libc.sigqueue(*both, 0)):
    done = []
    def again():
        while not done:
            send(os.getpid(), signal.SIGUSR1), time.sleep(0.005)
    other = beside(again)
    tried("pause"), done.append(1), other.join()
""",
        "EINTR EINTR",
    ),
    "another thread gets it when the first has exited": (
        """
signal.signal(signal.SIGALRM, lambda *_: None), signal.setitimer(0, 0.005, 0.005)
beside(lambda: (tried("pause"), os._exit(0))), raw("exit", 0)
""",
        "EINTR",
    ),
    "a child that ends is reported, although its signal has a handler": (
        """
signal.signal(signal.SIGCHLD, lambda *_: None)
pid = child(lambda: (time.sleep(0.01), os._exit(3)))
show(raw("wait4", -1, status := memory("i")) == pid, struct.unpack("i", status)[0] >> 8)
tried("wait4", -1), tried("wait4", -1, 0, 1 << 10), tried("waitid", 0, 0, 0, 0)
""",
        "True 3 ECHILD EINVAL EINVAL",
    ),
    "a process exists until its parent has waited": (
        """
pid = child(lambda: raw("execveat", os.open("/bin/true", 0), b"", memory("P"), 0, 0x1000))
show(os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT).si_status)
tried("kill", pid, 15), tried("kill", pid, 0), os.wait(), tried("kill", pid, 0)
tried("kill", 0, 99), tried("tkill", pid, 0), tried("tkill", 0, 0)
tried("tgkill", os.getppid(), os.getpid(), 0), tried("kill", -pid, 0)
""",
        "0 ok ok ESRCH EINVAL ESRCH EINVAL ESRCH ESRCH",
    ),
    "a stopped process stands still until it is continued": (
        """
out, into = os.pipe()
def talk():
    signal.signal(signal.SIGTSTP, lambda *_: None), signal.raise_signal(signal.SIGTSTP)
    signal.raise_signal(signal.SIGSTOP), os.write(into, b"x"), time.sleep(100)
show(hex(os.waitpid(pid := child(talk), os.WUNTRACED)[1]), select.select([out], [], [], 0.02)[0])
show(open(f"/proc/{pid}/stat").read().rpartition(")")[2].split()[0]), os.kill(pid, signal.SIGCONT)
show(hex(os.waitpid(-1, os.WCONTINUED)[1]), os.read(out, 1)), os.kill(pid, signal.SIGSTOP)
show(*os.waitid(os.P_PGID, 0, os.WSTOPPED)[3:], os.waitpid(pid, os.WUNTRACED | os.WNOHANG))
os.kill(pid, signal.SIGKILL), show(os.wait()[1])
""",
        "0x137f [] T 0xffff b'x' 19 5 (0, 0) 9",
    ),
    "a connect that waits is ended or restarted": (
        WAITS
        + """
for restarts in (False, True):
    listener = socket.create_server(("127.0.0.1", 0), backlog=0)
    first, second = socket.create_connection(at := listener.getsockname()), socket.socket()
    select.select([listener], [], []), tick(restarts)
    restarts and beside(lambda: (time.sleep(0.02), listener.accept()))
    tried("connect", second.fileno(), struct.pack("!BxH4B8x", 2, at[1], 127, 0, 0, 1), 16)
""",
        "EINTR ok",
    ),
    "a pidfd sends signals, and is ready when its process has ended": (
        """
handle = os.pidfd_open(pid := child(lambda: time.sleep(100)))
show(select.select([handle], [], [], 0.001)[0]), signal.pidfd_send_signal(handle, 15)
select.select([handle], [], []), show(os.waitid(os.P_PIDFD, handle, os.WEXITED).si_status)
tried("pidfd_send_signal", handle, 15), tried("pidfd_send_signal", 1, 15), tried("pidfd_open", pid)
tried("pidfd_send_signal", os.open("/proc/self", 0), 0)
""",
        "[] 15 ESRCH EBADF ESRCH ok",
    ),
    "blocked signals are taken later, and queue if they are of real time": (
        """
wanted, own = [signal.SIGPIPE, signal.SIGRTMIN], os.getpid()
signal.pthread_sigmask(signal.SIG_BLOCK, wanted)
out, into = os.pipe()
os.close(out), attempt(os.write, into, b"x"), show(signal.sigwait(wanted))
info = memory("iii116x", 0, 0, -1)
raw("rt_sigqueueinfo", own, 34, info), raw("rt_tgsigqueueinfo", own, own, 34, info)
signal.sigwait(wanted), beside(lambda: show(signal.sigwaitinfo(wanted).si_code)).join()
show(signal.sigtimedwait(wanted, 0.001))
tried("rt_sigtimedwait", memory("q"), 0, memory("qq", 0, -1), 8), tried("rt_sigsuspend", 0, 8)
""",
        "EPIPE 13 -1 None EINVAL EFAULT",
    ),
    "each signalfd has its own signals": (
        """
signal.pthread_sigmask(signal.SIG_BLOCK, [10, 12])
first, epoll = raw("signalfd", -1, memory("q", 1 << 9), 8), select.epoll()
second = raw("signalfd4", -1, memory("q", 1 << 11), 8, 0)
epoll.register(first), child(lambda: os.kill(os.getppid(), 10))
show(epoll.poll()[0][0] == first, select.select([second], [], [], 0.001)[0])
show(os.read(os.dup(first), 128)[0]), child(lambda: os.kill(os.getppid(), 12))
show(os.read(second, 128)[0])
""",
        "True [] 10 12",
    ),
    "one of two that wait for each other's lock is told": (
        """
file, (out, into) = made("a"), os.pipe()
def take(at):
    fcntl.lockf(file, fcntl.LOCK_EX, 1, at)
def cross(at):
    try:
        take(at)
    except OSError as error:
        show(error.errno == errno.EDEADLK), fcntl.lockf(file, fcntl.LOCK_UN)
take(0), child(lambda: (take(1), os.write(into, b"x"), cross(0)))
os.read(out, 1), cross(1), os.wait()
""",
        "True",
    ),
}

TIMER_TOOLS = """
def times(first_s, interval_s=0):
    first, interval = (divmod(round(one * 1e9), 10**9) for one in (first_s, interval_s))
    return memory("4q", *interval, *first)
def timer(clock, number=0, how=0, tid=0):
    event = number and memory("qiii44x", 7, number, how, tid)
    raw("timer_create", clock, event, name := memory("i"))
    return struct.unpack("i", name)[0]
def state(call, name):
    raw(call, name, found := memory("4q"))
    interval_s, _, left_s, _ = struct.unpack("4q", found)
    return interval_s, round(left_s, -3)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM, 34])
"""
TIMER_CALLS = """
alarm setitimer getitimer timer_create timer_settime timer_gettime timer_getoverrun timer_delete
timerfd_create timerfd_settime timerfd_gettime
"""
TIMERS = {
    "an alarm is read back and checked": (
        """
show(signal.alarm(5000), round(signal.getitimer(0)[0], -3), round(signal.alarm(0), -3))
signal.setitimer(1, 5000, 7), show(signal.getitimer(1)[1], signal.getitimer(0))
tried("setitimer", 3, memory("4q")), tried("setitimer", 0, memory("4q", 0, 0, 1, 10**6))
child(lambda: show(signal.getitimer(1))), os.wait()
""",
        "0 5000.0 5000 7.0 (0.0, 0.0) EINVAL EINVAL (0.0, 0.0)",
    ),
    "a timer of processor time ends a loop": (
        """
for which, number in ((1, signal.SIGVTALRM), (2, signal.SIGPROF)):
    got = []
    signal.signal(number, lambda number, _: got.append(number)), signal.setitimer(which, 0.003)
    while not got:
        time.monotonic()
    show(*got)
""",
        "26 27",
    ),
    "a POSIX timer sends its signal and its value": (
        TIMER_TOOLS
        + """
raw("timer_settime", timer(1), 0, times(0.001)), show(signal.sigwaitinfo([14]).si_code)
raw("timer_settime", timer(0, 34, 4, os.getpid()), 1, times(time.time() + 0.001))
raw("rt_sigtimedwait", memory("q", 1 << 33), info := memory("128x"), 0, 8)
show(*struct.unpack_from("i4xi12xq", info))
raw("timer_settime", quiet := timer(1, 34, 1), 0, times(5000, 9))
show(state("timer_gettime", quiet)), tried("timer_settime", quiet, 0, memory("4q", 0, 0, 0, -1))
tried("timer_delete", quiet), tried("timer_gettime", quiet, times(0)), attempt(timer, 99)
""",
        "-2 34 -2 7 (9, 5000) EINVAL ok EINVAL EINVAL",
    ),
    "it counts what it could not send": (
        TIMER_TOOLS
        + """
raw("timer_settime", name := timer(1, 34), 1, times(time.monotonic() - 2.5, 1))
signal.sigwait([34]), show(raw("timer_getoverrun", name) >= 2)
""",
        "True",
    ),
    "it ends with its program, and an alarm does not": (
        TIMER_TOOLS
        + """
signal.pthread_sigmask(signal.SIG_SETMASK, []), signal.signal(signal.SIGURG, lambda *_: None)
def sleeper():
    raw("timer_settime", timer(1, signal.SIGURG), 0, times(0.001, 0.001))
    signal.setitimer(0, 0.05), os.execv("/bin/sleep", ["sleep", "100"])
show(os.waitpid(child(sleeper), 0)[1], subprocess.call(["timeout", "0.01", "sleep", "100"]))
""",
        "14 124",
    ),
    "a timerfd counts, and can be copied and inherited": (
        TIMER_TOOLS
        + """
file = raw("timerfd_create", 0, 0)
ticks = lambda: struct.unpack("q", os.read(file, 8))[0]
raw("timerfd_settime", os.dup(file), 1, times(time.time() - 2500, 1000)), show(ticks())
child(lambda: raw("timerfd_settime", file, 0, times(0.005))), os.wait(), show(ticks())
raw("timerfd_settime", file, 0, times(0.001)), select.select([file], [], [])
raw("timerfd_settime", file, 0, times(5000, 9)), show(state("timerfd_gettime", file))
os.set_blocking(file, False), attempt(ticks), attempt(os.write, file, bytes(8))
tried("timerfd_settime", file, 4, times(1)), tried("timerfd_settime", 1, 0, times(1))
tried("timerfd_gettime", 999, times(0)), tried("timerfd_create", 2, 0)
""",
        "3 1 (9, 5000) EAGAIN EINVAL EINVAL EINVAL EBADF EINVAL",
    ),
    "a closed one ticks nowhere": (
        TIMER_TOOLS
        + """
raw("timerfd_settime", file := raw("timerfd_create", 1, 0), 0, times(0.002, 0.002))
os.dup2(os.eventfd(0), file), show(select.select([file], [], [], 0.01)[0])
""",
        "[]",
    ),
}

FUTEX_TOOLS = """
WAIT, WAKE, COMPARE_REQUEUE, WAKE_OP, WAIT_BITS, WAKE_BITS = 128, 129, 132, 133, 137, 138
word, second = memory("i"), memory("i")
def waiting(*bits):
    threads = [beside(raw, "futex", word, WAIT_BITS, 0, 0, 0, one) for one in bits]
    while raw("futex", word, COMPARE_REQUEUE, 0, 9, word, 0) < len(bits):
        time.sleep(0.001)
def mutex(*settings):
    for name in settings:
        getattr(libc, f"pthread_mutexattr_set{name}")(attributes := memory("8x"), 1)
    libc.pthread_mutex_init(one := memory("40x"), attributes)
    return one
"""
WAIT_CALLS = "futex poll ppoll select pselect6 epoll_wait epoll_pwait epoll_pwait2 sched_yield"
FUTEXES_AND_POLLS = {
    "a futex checks its arguments": (
        FUTEX_TOOLS
        + """
tried("futex", word, WAIT, 1), tried("futex", word, WAIT, 0, memory("qq", 0, 1000))
tried("futex", word, WAIT, 0, memory("qq", 0, 10**9)), tried("futex", 8, WAIT, 0)
tried("futex", ctypes.addressof(word) + 1, WAKE, 1), tried("futex", word, WAIT_BITS, 0, 0, 0, 0)
tried("futex", word, 99), tried("futex", word, COMPARE_REQUEUE, 1, 1, second, 5)
""",
        "EAGAIN ETIMEDOUT EINVAL EFAULT EINVAL EINVAL ENOSYS EAGAIN",
    ),
    "it wakes as many as it is told, by their bits, and moves the others": (
        FUTEX_TOOLS
        + """
waiting(1, 2, 2, 2, 4, 4)
show(raw("futex", word, WAKE_BITS, 9, 0, 0, 1), raw("futex", word, WAKE_BITS, 1, 0, 0, 2))
show(raw("futex", word, COMPARE_REQUEUE, 1, 2, second, 0), raw("futex", second, WAKE, 1))
show(raw("futex", word, WAKE_OP, 9, 9, second, 1 << 28 | 5 << 12), second.raw[0])
""",
        "1 1 3 1 2 5",
    ),
    "a mutex can inherit priorities, and outlive its owner": (
        FUTEX_TOOLS
        + """
def hold(one, unlocks):
    libc.pthread_mutex_lock(one), taken.set(), time.sleep(0.01)
    unlocks and libc.pthread_mutex_unlock(one)
for one, unlocks in ((mutex("protocol"), True), (mutex("robust"), False)):
    taken = threading.Event()
    beside(hold, one, unlocks), taken.wait(), show(libc.pthread_mutex_lock(one))
tried("futex", word, 7), tried("futex", word, 8), tried("futex", word, 6), tried("futex", word, 7)
""",
        "0 130 EPERM ok EDEADLOCK ok",
    ),
    "sleeps and polls check their arguments": (
        """
wrong, epoll, event = memory("qq", 0, 10**9), select.epoll(), memory("12x")
tried("nanosleep", wrong), tried("nanosleep", memory("qq", -1, 0)), tried("nanosleep", 0)
tried("clock_nanosleep", 99, 0, memory("qq")), tried("clock_nanosleep", 4, 0, memory("qq"))
tried("ppoll", 0, 0, wrong), tried("poll", 8, 1, -1), tried("pselect6", 0, 0, 0, 0, wrong)
tried("select", -1), tried("epoll_wait", epoll.fileno(), event, 0, -1)
tried("epoll_pwait", 50, event, 1, -1), tried("epoll_pwait2", epoll.fileno(), event, 1, wrong)
tried("sched_yield")
""",
        "EINVAL EINVAL EFAULT EINVAL ENOTSUP EINVAL EFAULT EINVAL EINVAL EINVAL EBADF EINVAL ok",
    ),
    "a poll tells how much of its time is left": (
        """
ready = memory("ihh", os.eventfd(1), select.POLLIN, 0)
for entries, seconds in ((ready, 5000), (memory("ihh", -1, 1, 1), 0)):
    show(raw("ppoll", entries, 1, left := memory("qq", seconds, 999)), entries.raw[6])
    show(0 < struct.unpack("qq", left)[0] <= 5000 or struct.unpack("qq", left))
""",
        "1 1 True 0 0 (0, 0)",
    ),
    "select tells a hang-up only to a reader": (
        """
out, into = os.pipe()
os.close(into)
show(select.select([], [out], [out], 0.001), len(select.select([out], [], [out])[0]))
""",
        "([], [], []) 1",
    ),
    "an epoll reports edges, levels, and one event": (
        """
for mode in (select.EPOLLET, 0, select.EPOLLONESHOT):
    (one, other), epoll = socket.socketpair(), select.epoll()
    epoll.register(one, select.EPOLLIN | mode), other.send(b"x")
    show(len(epoll.poll()), len(epoll.poll(0.001)))
    other.send(b"x"), show(len(epoll.poll(0.001)))
""",
        "1 0 1 1 1 1 1 0 0",
    ),
}


def test_signals_end_and_restart_waits_as_on_linux(tmp_path: Path) -> None:
    """See signal(7)."""
    check_on_both(SIGNALS, SIGNAL_CALLS, tmp_path)


def test_timers_expire_as_on_linux(tmp_path: Path) -> None:
    """See setitimer(2), timer_create(2) and timerfd_create(2)."""
    check_on_both(TIMERS, TIMER_CALLS, tmp_path)


def test_futexes_and_polls_wait_as_on_linux(tmp_path: Path) -> None:
    """See futex(2), select(2) and epoll(7)."""
    check_on_both(FUTEXES_AND_POLLS, WAIT_CALLS, tmp_path)


BY_THE_WALL = """
import struct, time
file, began = libc.timerfd_create(time.CLOCK_REALTIME, 0), time.monotonic()
libc.timerfd_settime(file, 1, struct.pack("4q", 0, 0, round(time.time()) + 3600, 0), None)
os.read(file, 8), print(round(time.monotonic() - began))
"""


async def with_a_jump(hosts):
    host = hosts.hosts["n1"]
    await start(host, python(TOOLS + BY_THE_WALL))
    await asyncio.sleep(2)
    await host.set_realtime(3595 * 10**9, 0)
    await asyncio.sleep(10)
    return host.log.read_text()


def test_a_timer_for_a_time_of_day_follows_the_wall_clock() -> None:
    """The clock jumps to a few seconds before that time."""
    assert simulated(with_a_jump) == "5\n"


OTHERS = """
for pid in range(2, os.getpid()):
    attempt(os.kill, pid, 0), attempt(lambda: checked(libc.syscall(200, pid, 15)))
    attempt(os.pidfd_open, pid)
attempt(os.kill, -1, 15)
"""


async def beside_another_node(hosts):
    await start(hosts.hosts["n2"], ["sleep", "100"])
    return await printed(hosts, python(TOOLS + OTHERS))


def test_no_signal_reaches_another_node_or_the_clients() -> None:
    """They are other machines."""
    assert set(simulated(beside_another_node).split()) == {"ESRCH"}
