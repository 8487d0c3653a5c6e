"""Small programs in the simulator: time, threads, signals, network, and what ends a run
as unknown.
"""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from simulator_lab import NODES, ending_of, output, python, simulated, start

from reprise.cluster.systems.system import System
from reprise.cluster.worlds.hosts.simulator.call_log import first_different_call
from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN
from reprise.cluster.worlds.hosts.simulator.hosts import SUPERVISOR
from reprise.cluster.worlds.hosts.simulator.world import SimulatedWorld
from reprise.cluster.worlds.system.node import Incarnation
from reprise.cluster.worlds.world import FaultMoment, LinkFault

pytestmark = [pytest.mark.slow, pytest.mark.real]


async def printed(hosts, command, user=""):
    return await output(hosts.hosts["n1"], command, user)


RACE = """
import os, threading, time
order = []
def work(name):
    for _ in range(20):
        time.sleep(0.001)
        order.append(name)
threads = [threading.Thread(target=work, args=(name,)) for name in "abc"]
[one.start() for one in threads], [one.join() for one in threads]
open("file", "w").close()
print("".join(order), os.urandom(8), open("/dev/urandom", "rb").read(8),
      time.time_ns(), id(order), os.getpid())
print(hash("a"), os.stat("file"), os.stat("/tmp").st_mtime, os.listdir("/var/tmp"),
      os.times(), os.cpu_count())
print(*(open(f"/proc/{name}").read()
        for name in ("self/stat", "loadavg", "uptime", "sys/kernel/random/uuid")))
"""


@pytest.mark.long("simulator")
def test_a_seed_decides_everything_that_a_program_can_see() -> None:
    """Threads, randomness, addresses, times of files and /proc repeat, and another seed changes
    them.
    """
    first, again, other = (simulated(printed, python(RACE), seed=seed) for seed in (1, 1, 2))

    assert first == again
    assert first.split()[1:3] != other.split()[1:3]


WAITS = """
import ctypes, fcntl, os, select, signal, socket, struct, threading, time
def takes(wait):
    began = time.monotonic()
    try:
        wait()
    except OSError:
        pass
    print(round(time.monotonic() - began), end=" ")
def later(seconds, action):
    if not os.fork():
        time.sleep(seconds), action(), os._exit(0)
reading, writing = os.pipe()
takes(lambda: time.sleep(1))
takes(lambda: threading.Event().wait(2))
takes(lambda: select.select([reading], [], [], 3))
takes(lambda: select.epoll().poll(4))
later(5, lambda: os.read(reading, 1 << 16) and os.read(reading, 1 << 16))
takes(lambda: os.write(writing, bytes(100_000)))
os.wait()
later(6, int)
takes(os.wait)
signal.signal(signal.SIGALRM, lambda *_: None), signal.alarm(7)
takes(signal.pause)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
later(8, lambda: os.kill(os.getppid(), signal.SIGUSR1))
takes(lambda: signal.sigtimedwait([signal.SIGUSR1], 20))
one, other = socket.socketpair()
one.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("qq", 9, 0))
takes(lambda: one.recv(1))
libc = ctypes.CDLL(None)
timer = libc.timerfd_create(1, 0)
libc.timerfd_settime(timer, 0, struct.pack("4q", 0, 0, 10, 0), None)
takes(lambda: os.read(timer, 8))
held = open("lock", "w")
fcntl.flock(held, fcntl.LOCK_EX), threading.Timer(1, held.close).start()
takes(lambda: fcntl.flock(open("lock"), fcntl.LOCK_EX))
"""


async def long_run(hosts, command):
    hosts.hosts["n1"].run(command, timeout_s=300)
    return hosts.hosts["n1"].log.read_text().split()


def test_every_kind_of_wait_takes_simulated_time() -> None:
    """Sleeps, locks, polls, full pipes, children, signals and timers last as long as
    they should.
    """
    assert simulated(long_run, python(WAITS)) == [*map(str, range(1, 11)), "1"]


ECHO = """
import socket
server = socket.create_server(("", 7000))
while True:
    connection, (host, _) = server.accept()
    connection.sendall(host.encode() + connection.recv(100, socket.MSG_WAITALL))
"""
ASK = """
import socket, sys, time
began = time.monotonic()
try:
    connection = socket.create_connection((sys.argv[1], 7000), timeout=5)
    connection.sendall(bytes(100))
    print(connection.recv(9).decode(), round(time.monotonic() - began))
except OSError as error:
    print(type(error).__name__)
"""


async def asked_under_faults(hosts):
    n1, n2 = hosts.hosts.values()
    answers = [await output(n1, python(ASK, "n2"))]
    await start(n2, python(ECHO))
    await asyncio.sleep(1)
    answers.append(await output(n1, python(ASK, "n2")))
    answers.append(await output(n1, python(ASK, "localhost")))
    hosts.network.cut([("n2", "n1")])
    answers.append(await output(n1, python(ASK, "n2")))
    hosts.network.heal()
    hosts.network.degrade([("n1", "n2")], LinkFault(bandwidth_bps=400))
    await n2.kill()
    await start(n2, python(ECHO))
    await asyncio.sleep(1)
    answers.append(await output(n1, python(ASK, "n2")))
    return answers


def test_connections_are_refused_cut_and_slowed_as_on_a_network() -> None:
    """A port is closed until a program listens, belongs to one node, and a cut lets a connect time
    out.
    """
    refused = "ConnectionRefusedError"
    assert simulated(asked_under_faults) == [
        refused,
        "10.77.0.1 0",
        refused,
        "TimeoutError",
        "10.77.0.1 2",
    ]


async def datagrams(hosts):
    n1, n2 = hosts.hosts.values()
    listen = (
        "import socket; s = socket.socket(type=2); s.bind(('', 7000))\nwhile 1: "
        "print(*s.recvfrom(9))"
    )
    send = "import socket; s = socket.socket(type=2); s.connect(('n2', 7000)); s.send(b'%s')"
    await start(n2, python(listen))
    await asyncio.sleep(1)
    for word, cut in (("lost", [("n1", "n2")]), ("sent", [])):
        hosts.network.cut(cut)
        n1.run(python(send % word))
        await asyncio.sleep(1)
    return n2.log.read_text()


def test_datagrams_reach_other_nodes_unless_the_link_is_cut() -> None:
    """The receiver sees the sender's address."""
    assert simulated(datagrams) == "b'sent' ('10.77.0.1', 32769)\n"


async def with_wrong_clocks(hosts):
    began, host = time.time(), hosts.hosts["n1"]
    await host.set_realtime(3600 * 10**9, 0)
    SUPERVISOR.set_clock("n1", "set_rate", 1_000_000)
    code = (
        "import time; a = time.monotonic(); time.sleep(10); print(time.monotonic() - a, "
        "time.time())"
    )
    slept, wall = map(float, (await output(host, python(code))).split())
    return round(slept), round(time.time() - began), round(wall - time.time())


SHARED_PORT = """
import errno, select, socket
def listen(shares):
    try:
        return socket.create_server(("127.0.0.1", 7000), reuse_port=shares)
    except OSError as error:
        return errno.errorcode[error.errno]
def waiting(listeners):
    clients = [socket.create_connection(("127.0.0.1", 7000)) for _ in range(4)]
    return len(select.select(listeners, [], [], 0)[0])
first, second = listen(True), listen(True)
print(listen(False), second.getsockname()[1], waiting([first, second]))
first.close()
print(waiting([second]))
"""


def test_sockets_that_ask_for_it_share_a_port_and_its_connections() -> None:
    """A server with a listener in each thread uses SO_REUSEPORT; the port is served while one is
    left.
    """
    assert simulated(printed, python(SHARED_PORT)) == "EADDRINUSE 7000 2\n1"


def test_each_node_has_clocks_of_its_own() -> None:
    """A monotonic clock at twice the rate ends a sleep in half the time; the wall clock is set
    apart.
    """
    assert simulated(with_wrong_clocks) == (10, 5, 3600)


def test_a_program_runs_as_its_user_and_changes_nothing_outside(tmp_path: Path) -> None:
    """Installed files are read-only, and temporary files are gone with the simulation."""
    name = tmp_path.name + str(os.getpid())
    script = f"id -un; hostname; touch mine /tmp/{name}; touch /usr/{name} 2>&1 | grep -o Read-only"

    assert simulated(printed, ["sh", "-c", script], "nobody").split() == [
        "nobody",
        "n1",
        "Read-only",
    ]
    assert not Path("/tmp", name).exists()


@pytest.mark.long("simulator")
@pytest.mark.parametrize(
    ("code", "reason"),
    [
        (
            "import ctypes; ctypes.CDLL(None).msgget(0, 0)",
            "msgget in thread 3 of n1 is not modelled",
        ),
        ("import ctypes; ctypes.CDLL(None).syscall(999)", "system call 999 in thread 3 of n1"),
        ("while True: pass", "that thread spins"),
        ("import sys; open(sys.argv[1])", "openat in thread 3 of n1 waits in a way"),
    ],
    ids=["known call", "unknown call", "spin", "blocked"],
)
def test_what_cannot_be_simulated_ends_the_run_with_its_name(
    code: str, reason: str, tmp_path: Path
) -> None:
    """There is neither a result nor a hang. Nobody in the simulation can open a real FIFO."""
    os.mkfifo(fifo := tmp_path / "fifo")
    ending = ending_of(printed, python(code, fifo), spin_s=0.3)

    assert ending.result is None
    assert reason in ending.obstacle


async def never_ends(_hosts):
    SUPERVISOR.set_deadline(5 * 10**9)
    await asyncio.Event().wait()


def test_a_runner_that_waits_for_ever_is_stuck() -> None:
    """The deadline is simulated time."""
    assert "has not returned in 5 simulated seconds" in ending_of(never_ends).obstacle


def test_the_log_of_calls_names_the_first_difference_and_changes_nothing(tmp_path: Path) -> None:
    """A program reads an installed file that changes between two runs."""
    leak, logs = tmp_path / "leak", [tmp_path / "first", tmp_path / "second"]
    for log, text in zip(logs, ("one", "two"), strict=True):
        leak.write_text(text)
        logged = ending_of(printed, ["cat", str(leak)], calls=str(log))

    difference = first_different_call(*(log.read_text().splitlines() for log in logs))

    assert "n1 3 read(3, 'one') = 3; then: " in difference
    assert ending_of(printed, ["cat", str(leak)]).fingerprint == logged.fingerprint


async def endless(hosts, mark):
    SUPERVISOR.set_deadline(10**18)
    await start(hosts.hosts["n1"], python("import time\nwhile True: time.sleep(0.001)", mark))
    await asyncio.Event().wait()


def _processes_with(variable_or_word: str) -> list[int]:
    found = []
    for folder in Path("/proc").glob("[0-9]*"):
        try:
            text = (folder / "cmdline").read_bytes() + (folder / "environ").read_bytes()
        except OSError:
            continue
        if variable_or_word.encode() in text:
            found.append(int(folder.name))
    return found


@pytest.mark.long("simulator")
@pytest.mark.parametrize(
    "prefix", [[], ["unshare", "--map-user=1000", "--map-group=1000"]], ids=["own user", "no root"]
)
def test_nothing_of_a_simulation_outlives_a_killed_harness(
    prefix: list[str], tmp_path: Path
) -> None:
    """Server, supervisor, runner and guest end after ``kill -9``; they need no root."""
    mark, tests = f"/mark/{tmp_path.name}/{os.getpid()}", Path(__file__).parents[1]
    code = (
        "import runpy, sys, simulator_lab as lab; "
        "lab.ending_of(runpy.run_path(sys.argv[1])['endless'], 'guest' + sys.argv[2])"
    )
    environment = {
        **os.environ,
        "PYTHONPATH": f"{tests.parent}:{tests}/support",
        "LD_LIBRARY_PATH": mark,
    }
    with subprocess.Popen(
        [*prefix, sys.executable, "-c", code, __file__, mark], env=environment
    ) as harness:
        while not _processes_with(f"guest{mark}"):
            assert harness.poll() is None
            time.sleep(0.05)
        harness.send_signal(signal.SIGKILL)

    while _processes_with(mark):  # the timeout of the test ends a wait in vain
        time.sleep(0.05)


RECEIVER = """
import socket, threading
def show(connection):
    while data := connection.recv(1):
        print(data.decode(), end="")
server = socket.create_server(("", 7000))
while True:
    threading.Thread(target=show, args=server.accept()[:1]).start()
"""
SENDER = """
import socket, sys, time
connection = socket.create_connection(("n2", 7000))
for letter in sys.argv[1]:
    connection.send(letter.encode()), time.sleep(0.1)
time.sleep(100)
"""


class _Idle(System):
    command = client = print


async def struck_at_second_send(hosts, then):
    n1, n2 = hosts.hosts.values()
    world = SimulatedWorld(_Idle(), NODES, hosts=hosts, folder=Path(RUN), name="sim")
    world._make_nodes()
    await start(n2, python(RECEIVER))
    await asyncio.sleep(1)
    await start(n1, python(SENDER, "abc"))
    world.slots["n1"].running = True
    world.slots["n1"].incarnations.append(Incarnation(1, 0))
    struck = await world.fire_at(NODES, FaultMoment("send", then, 2, 3 * 10**9), 10**9)
    if await n1.wait(0.001) is not None:
        await start(n1, python(SENDER, "xy"))
    logs = []
    for _ in range(2):
        await asyncio.sleep(2)
        logs.append(n2.log.read_text())
    return struck, *logs


@pytest.mark.parametrize(
    ("then", "soon", "later"),
    [("kill", "abxy", "abxy"), ("hold", "axy", "axyb"), ("cut", "a", "a"), ("stall", "ab", "abc")],
)
def test_a_fault_strikes_right_after_a_system_call(then: str, soon: str, later: str) -> None:
    """Held bytes arrive after those of a newer connection, and a cut takes what was just sent."""
    assert simulated(struck_at_second_send, then) == ("n1", soon, later)


RECONNECTING = """
import socket, sys, time
connection = socket.create_connection(("n2", 7000))
for message in sys.argv[1:]:
    try:
        connection.send(message.encode())
    except OSError:
        connection = socket.create_connection(("n2", 7000))
        connection.send(message.encode())
    time.sleep(0.1)
time.sleep(100)
"""


async def with_a_held_message(hosts):
    n1, n2 = hosts.hosts.values()
    world = SimulatedWorld(_Idle(), NODES, hosts=hosts, folder=Path(RUN), name="sim")
    await start(n2, python(RECEIVER))
    await asyncio.sleep(1)
    world.hold_message(["n1"])
    await start(n1, python(RECONNECTING, ".", ".", "[first]", ".", "[second]"))
    logs = []
    for _ in range(2):
        await asyncio.sleep(2)
        logs.append(n2.log.read_text())
        world.hold_message(())
    return logs, [(event.action, event.node) for event in world.trace()]


def test_a_held_message_arrives_after_those_of_the_next_connection() -> None:
    """Heartbeats are not held, and neither is a second message."""
    assert simulated(with_a_held_message) == (
        ["...[second]", "...[second][first]"],
        [("hold", "n1")],
    )


async def addresses(_hosts):
    return [id(item) for item in [bytearray(size) for size in range(300)] + [*map(Path, "abc")]]


def test_each_runner_of_a_server_begins_with_the_same_memory() -> None:
    """Otherwise clients would see their sets of objects in another order."""
    first, *others = (simulated(addresses) for _ in range(4))

    assert others == 3 * [first]
