"""Small programs that use sockets print the same on Linux and in the simulator."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from beside_linux import TOOLS, on_both
from lockstep_lab import output, python, simulated, start

from commands.cli import main

pytestmark = [pytest.mark.slow, pytest.mark.real]

SOCKETS = """
import select, signal, struct, threading, time
from socket import *
def show(call, *arguments):
    try:
        print(call(*arguments), end=" ")
    except OSError as error:
        print(errno.errorcode[error.errno], end=" ")
def tcp(*options, family=AF_INET):
    one = socket(family)
    for option in options:
        one.setsockopt(*option)
    return one
def listening(*options, at=("127.0.0.1", 0)):
    one = tcp(*options)
    one.bind(at), one.listen()
    return one
def pair(*options):
    with listening(*options) as listener:
        client = tcp(*options)
        client.connect(listener.getsockname())
        return client, listener.accept()[0]
def until(one, event=select.POLLHUP):
    poller = select.poll()
    poller.register(one, event)
    return poller.poll()[0][1]
def fill(one):
    sent = 0
    while select.select([], [one], [], 0.3)[1]:
        sent += one.send(bytes(4096), MSG_DONTWAIT)
    return sent
ABORT = SOL_SOCKET, SO_LINGER, struct.pack("ii", 1, 0)
REUSE, SHARE = (SOL_SOCKET, SO_REUSEADDR, 1), (SOL_SOCKET, SO_REUSEPORT, 1)
SMALL = (SOL_SOCKET, SO_SNDBUF, 16384), (SOL_SOCKET, SO_RCVBUF, 16384)
"""
PROGRAMS = {
    "a close without lingering resets, after what has arrived": (
        """
near, far = pair(ABORT)
far.send(b"a"), far.close()
print(until(near) == select.POLLHUP | select.POLLERR, end=" ")
show(near.recv, 9), show(os.read, near.fileno(), 9), show(near.recv, 9), show(near.send, b"b")
show(near.getpeername), show(near.shutdown, SHUT_WR)
""",
        "True b'a' ECONNRESET b'' EPIPE ENOTCONN ENOTCONN",
    ),
    "a reset is told once, to whichever call comes first": (
        """
signal.signal(signal.SIGPIPE, lambda *_: print("SIGPIPE", end=" "))
for first in (
    lambda one: one.send(b"a"),
    lambda one: os.write(one.fileno(), b"a"),
    lambda one: one.recvmsg(1),
    lambda one: errno.errorcode[one.getsockopt(SOL_SOCKET, SO_ERROR)],
):
    near, far = pair(ABORT)
    far.close(), until(near)
    show(first, near), show(near.recv, 1)
""",
        " ".join(["ECONNRESET b''"] * 4),
    ),
    "a reset reaches a client that has shut down its side": (
        """
near, far = pair(ABORT)
near.shutdown(SHUT_WR), show(far.recv, 1), far.close(), show(near.recv, 1)
near, far = pair(ABORT)
far.shutdown(SHUT_WR), far.close(), until(near), show(near.recv, 1), show(near.send, b"a")
""",
        "b'' ECONNRESET b'' EPIPE",
    ),
    "unread bytes make a close or a kill a reset": (
        """
for unread in (True, False):
    for killed in (True, False):
        near, far = pair()
        near.send(b"a"), far.recv(1, MSG_PEEK if unread else 0)
        if killed and not (child := os.fork()):
            signal.pause()
        far.close()
        if killed:
            os.kill(child, signal.SIGKILL)
        show(near.recv, 1)
""",
        "ECONNRESET ECONNRESET b'' b''",
    ),
    "a closed listener resets what it has not accepted, and refuses others": (
        """
listener = listening()
near = create_connection(place := listener.getsockname())
until(listener, select.POLLIN), listener.close(), show(near.recv, 1)
show(create_connection, place)
late = socket(type=SOCK_STREAM | SOCK_NONBLOCK)
late.connect_ex(place), until(late)
print(*(late.getsockopt(SOL_SOCKET, SO_ERROR) for _ in range(2)))
""",
        "ECONNRESET ECONNREFUSED 111 0",
    ),
    "the second write to a closed peer fails": (
        """
near, far = pair()
far.close(), show(near.recv, 1), show(near.send, b"a"), until(near)
show(near.recv, 1), show(near.send, b"b"), show(near.recv, 1)
near, far = pair()
far.shutdown(SHUT_RD), near.send(b"a"), time.sleep(0.05), far.send(b"b"), show(near.recv, 1)
""",
        "b'' 1 b'' EPIPE b'' b'b'",
    ),
    "a reset drops what was not sent, and a close does not": (
        """
for options in ([ABORT], []):
    near, far = pair(*SMALL, *options)
    sent, got = fill(far), 0
    far.close(), time.sleep(0.05)
    try:
        while data := near.recv(1 << 16):
            got += len(data)
    except ConnectionResetError:
        print("reset", end=" ")
    print(got == sent, end=" ")
""",
        "reset False True",
    ),
    "small buffers hold a sender back until the receiver reads": (
        """
for sender, receiver in (pair(*SMALL), pair(*SMALL)[::-1]):
    print(16384 < (sent := fill(sender)) < 100_000, end=" ")
    more = threading.Thread(target=lambda: (sender.sendall(bytes(300_000)), sender.close()))
    more.start()
    print(len(receiver.makefile("rb").read()) - sent, end=" ")
""",
        "True 300000 True 300000",
    ),
    "addresses collide": (
        """
for first, second in [("0.0.0.0", "127.0.0.1"), ("127.0.0.1", ""), ("127.0.0.1", "127.0.0.2")]:
    with listening(REUSE, at=(first, 7000)):
        attempt(tcp(REUSE).bind, (second, 7000))
one, other = tcp(REUSE), tcp(REUSE)
attempt(one.bind, ("", 7001)), attempt(other.bind, ("", 7001)), attempt(tcp().bind, ("", 7001))
attempt(one.listen), attempt(other.listen), attempt(one.bind, ("", 7002))
attempt(tcp().bind, ("192.0.2.1", 7000))
show(tcp().getsockname), (free := tcp()).listen(), print(free.getsockname()[1] > 0)
""",
        (
            "EADDRINUSE EADDRINUSE ok ok ok EADDRINUSE ok EADDRINUSE EINVAL EADDRNOTAVAIL "
            "('0.0.0.0', 0) True"
        ),
    ),
    "the side that closes first keeps its port": (
        """
for port, (old, new, server_first) in enumerate(
    [([], [], 1), ([], [REUSE], 1), ([REUSE], [], 1), ([REUSE], [REUSE], 1), ([], [], 0),
     ([ABORT], [], 1)], 7000
):
    with listening(*old, at=("127.0.0.1", port)) as listener:
        ends = [create_connection(("127.0.0.1", port)), listener.accept()[0]]
    ends.pop(server_first).close(), until(ends[0], select.POLLIN), ends[0].close()
    time.sleep(0.05)
    attempt(tcp(*new).bind, ("127.0.0.1", port))
""",
        "EADDRINUSE EADDRINUSE EADDRINUSE ok ok ok",
    ),
    "options have defaults, are read back, and pass to accepted sockets": (
        """
OPTIONS = [(IPPROTO_TCP, name) for name in (TCP_NODELAY, TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT)]
OPTIONS += [(IPPROTO_TCP, TCP_USER_TIMEOUT), (IPPROTO_IP, IP_TTL), (SOL_SOCKET, SO_KEEPALIVE)]
for one in (tcp(), *pair(*[(*option, 99) for option in OPTIONS])):
    print(*(one.getsockopt(*option) for option in OPTIONS), end="; ")
one = tcp((SOL_SOCKET, SO_SNDBUF, 1), (SOL_SOCKET, SO_RCVBUF, 9000), ABORT)
for name in (SO_SNDBUF, SO_RCVBUF, SO_DOMAIN, SO_PROTOCOL, SO_TYPE, SO_REUSEPORT):
    show(one.getsockopt, SOL_SOCKET, name)
print(one.getsockopt(SOL_SOCKET, SO_LINGER, 99) == ABORT[2], end=" ")
print(*(it.getsockopt(IPPROTO_TCP, TCP_INFO, 1)[0] for it in (one, listening(), *pair())))
""",
        (
            "0 7200 75 9 0 64 0; 1 99 99 99 99 99 1; 1 99 99 99 99 99 1; "
            "4608 18000 2 6 1 0 True 7 10 1 1"
        ),
    ),
    "an accepted socket has the timeout of its listener": (
        """
near, far = pair((SOL_SOCKET, SO_RCVTIMEO, struct.pack("qq", 0, 200_000)))
show(far.recv, 1)
""",
        "EAGAIN",
    ),
    "options are checked": (
        """
for name, value in [(TCP_KEEPIDLE, 0), (TCP_KEEPCNT, 128), (TCP_USER_TIMEOUT, -1), (1, b"1")]:
    attempt(tcp().setsockopt, IPPROTO_TCP, name, value)
attempt(tcp().setsockopt, IPPROTO_IP, IP_TTL, 256)
attempt(tcp().setsockopt, IPPROTO_IPV6, IPV6_V6ONLY, 1)
attempt(socket(AF_UNIX).setsockopt, IPPROTO_TCP, TCP_NODELAY, 1)
udp = socket(type=SOCK_DGRAM)
attempt(udp.setsockopt, IPPROTO_TCP, TCP_NODELAY, 1), show(udp.getsockopt, IPPROTO_IP, IP_TTL)
for option in [(IPPROTO_IP, IP_TOS, 16), SHARE]:
    udp.setsockopt(*option), show(udp.getsockopt, *option[:2])
""",
        "EINVAL EINVAL EINVAL EINVAL EINVAL ENOPROTOOPT ENOTSUP ENOPROTOOPT 64 16 1",
    ),
    "a sender whose peer does not read times out if it asks for that": (
        """
near, far = pair(*SMALL, (IPPROTO_TCP, TCP_USER_TIMEOUT, 300))
attempt(near.sendall, bytes(1 << 20)), attempt(near.send, b"a")
""",
        "ETIMEDOUT EPIPE",
    ),
}


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_program_prints_the_same_on_linux_and_in_the_simulator(
    require, name: str, tmp_path: Path
) -> None:
    """The expected text shows that the program has reached what it is about."""
    require("namespaces", "gives the program a network of its own")
    code, expected = PROGRAMS[name]

    assert on_both(SOCKETS + code, tmp_path, own_network=True) == (expected, expected)


def program(code: str) -> list[str]:
    return python(TOOLS + SOCKETS + code)


SERVER = """
listener = listening(at=("", 7000))
kept = listener.accept()[0]
kept.recv(1)
"""


async def cut_off(hosts, client: str, cut_s: float) -> str:
    """What a client on n1 prints, whose link to its server is cut from 10 s to `cut_s` later."""
    await start(hosts.hosts["n2"], program(SERVER))
    await asyncio.sleep(1)
    await start(hosts.hosts["n1"], program(f"near = create_connection(('n2', 7000))\n{client}"))
    await asyncio.sleep(10.5)
    hosts.network.cut([("n1", "n2"), ("n2", "n1")])
    await asyncio.sleep(cut_s)
    hosts.network.heal()
    await asyncio.sleep(100)
    return hosts.hosts["n1"].log.read_text().strip()


WAITS = """
near.setsockopt(SOL_SOCKET, SO_KEEPALIVE, {})
for name, value in {{TCP_KEEPIDLE: 5, TCP_KEEPINTVL: 2, TCP_KEEPCNT: 3, 18: {}}}.items():
    near.setsockopt(IPPROTO_TCP, name, value)
began = time.monotonic()
{}
show(near.recv, 1), print(round(time.monotonic() - began))
"""
SENDS = "time.sleep(12), near.send(b'a')"


@pytest.mark.parametrize(
    ("client", "cut_s", "expected"),
    [
        (WAITS.format(1, 0, ""), 60, "ETIMEDOUT 21"),
        (WAITS.format(1, 0, ""), 7, ""),
        (WAITS.format(1, 6500, ""), 60, "ETIMEDOUT 17"),
        (WAITS.format(0, 0, ""), 60, ""),
        (WAITS.format(0, 4000, SENDS), 60, "ETIMEDOUT 16"),
        (WAITS.format(0, 0, SENDS), 3.5, "b'' 15"),
    ],
    ids=["keepalive", "short cut", "both", "neither", "user timeout", "no user timeout"],
)
def test_keepalive_and_the_user_timeout_end_a_connection_that_is_cut(
    client: str, cut_s: float, expected: str
) -> None:
    """The times are those of tcp(7); the last probe was answered after 10 s."""
    assert simulated(cut_off, client, cut_s) == expected


async def binds_after(hosts, fault: str) -> list[str]:
    """Whether a new server gets the port of one that had a client: at once, and after a minute."""
    server, binds = hosts.hosts["n2"], program("attempt(tcp().bind, ('', 7000))")
    await start(server, program(SERVER))
    await asyncio.sleep(1)
    await start(hosts.hosts["n1"], program("create_connection(('n2', 7000)).recv(1)"))
    await asyncio.sleep(1)
    await getattr(server, fault)()
    at_once = await output(server, binds)
    await asyncio.sleep(61)
    return [at_once, await output(server, binds)]


@pytest.mark.parametrize(("fault", "at_once"), [("kill", "EADDRINUSE"), ("lose_power", "ok")])
def test_time_wait_lasts_a_minute_or_until_the_next_boot(fault: str, at_once: str) -> None:
    """A server without SO_REUSEADDR cannot restart at once after a kill."""
    assert simulated(binds_after, fault) == [at_once, "ok"]


SHEDDING = """
import socket
import struct
import sys

if __name__ == "__main__":
    listener, values, count = socket.create_server((sys.argv[1], int(sys.argv[2]))), {}, 0
    while True:
        with listener.accept()[0] as one:
            key, *value = one.makefile("rb").read().split() or [b""]
            count += 1
            if count % 7 == 0:
                one.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                continue
            if value:
                values[key] = value[0]
            one.sendall(values.get(key, b""))

from reprise import System

class Shedding(System):
    port = 7000

    def command(self, node):
        return [sys.executable, __file__, node.address, node.port]

    def client(self, node):
        return Client(node)

class Client:
    def __init__(self, node):
        self._place = (node.address, node.port)

    def _ask(self, text):
        with socket.create_connection(self._place) as one:
            one.sendall(text.encode())
            one.shutdown(socket.SHUT_WR)
            return one.makefile("rb").read()

    def read(self, key):
        answer = self._ask(key)
        return int(answer) if answer else None

    def write(self, key, value):
        if not self._ask(f"{key} {value}"):
            raise ConnectionError("no answer")
"""


def test_a_server_that_sheds_requests_with_a_reset_is_not_convicted(tmp_path: Path) -> None:
    """An empty answer that ends in order would mean that the key has no value."""
    (system := tmp_path / "shedding.py").write_text(SHEDDING)
    words = ["run", "register", "--world", "sim", "--seed", "1", "--nemesis", "none", "--quiet"]

    code = main([*words, "--time-limit", "1.5", "--system", str(system), "--store", str(tmp_path)])

    assert code == 0
