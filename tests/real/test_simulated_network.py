"""Small programs that use sockets print the same on Linux and in the simulator."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from beside_linux import TOOLS, on_both, printed
from simulator_lab import output, python, simulated, start

from reprise.commands.cli import main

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
def many(call, one, contents, *more):
    buffers = [ctypes.create_string_buffer(content, len(content)) for content in contents]
    pieces = [(ctypes.c_long * 2)(ctypes.addressof(it), len(it)) for it in buffers]
    fields = [field for it in pieces for field in (0, 0, ctypes.addressof(it), 1, 0, 0, 0, 0)]
    vector = (ctypes.c_long * len(fields))(*fields)
    count = checked(call(one.fileno(), vector, len(contents), *more))
    return [buffers[at].raw[: vector[8 * at + 7]] for at in range(count)]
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
    "TCP ignores the address of a message": (
        """
near, far = pair()
for flags in (0, MSG_DONTWAIT):
    near.sendto(b"a", flags, ("127.0.0.1", 1)), show(far.recv, 1)
attempt(socket, AF_INET, SOCK_STREAM, IPPROTO_UDP)
""",
        "b'a' b'a' EPROTONOSUPPORT",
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
    "MSG_WAITALL waits for all, for the end or for an error": (
        """
data = bytes(range(256)) * 4096
for near, far in (pair(), socketpair()):
    threading.Thread(target=lambda: (far.sendall(data * 2 + b"end"), far.close())).start()
    parts = [bytearray(5), bytearray(len(data) - 5)]
    print(near.recv(len(data), MSG_WAITALL) == data, end=" ")
    print(near.recvmsg_into(parts, 0, MSG_WAITALL)[0], b"".join(parts) == data, end=" ")
    show(near.recv, 9, MSG_WAITALL)
near, far = pair(ABORT)
far.send(b"ab"), show(near.recvfrom, 1), threading.Timer(0.05, far.close).start()
show(near.recv, 9, MSG_WAITALL), show(near.recv, 9, MSG_WAITALL)
""",
        "True 1048576 True b'end' True 1048576 True b'end' (b'a', None) b'b' ECONNRESET",
    ),
    "recvmmsg waits for all messages, or for one": (
        """
near = socket(type=SOCK_DGRAM)
near.bind(("127.0.0.1", 7000))
send = lambda data: socket(type=SOCK_DGRAM).sendto(data, ("127.0.0.1", 7000))
show(many, libc.recvmmsg, near, [b"."], MSG_DONTWAIT, None)
send(b"a"), send(b"bb"), threading.Timer(0.05, send, [b"c"]).start()
show(many, libc.recvmmsg, near, [b".."] * 3, 0, None)
threading.Timer(0.05, send, [b"d"]).start()
show(many, libc.recvmmsg, near, [b".."] * 3, 0x10000, None)
send(b"e"), show(many, libc.recvmmsg, near, [b".."] * 3, 0, (ctypes.c_long * 2)())
""",
        "EAGAIN [b'a', b'bb', b'c'] [b'd'] [b'e']",
    ),
    "a full backlog of a Unix socket lets a client wait": (
        """
listener, clients = socket(AF_UNIX), [socket(AF_UNIX) for _ in range(4)]
listener.bind("a"), listener.listen(0), clients[0].connect("a")
clients[1].setblocking(False)
clients[2].setsockopt(SOL_SOCKET, SO_SNDTIMEO, struct.pack("qq", 0, 50_000))
attempt(clients[1].connect, "a"), attempt(clients[2].connect, "a")
threading.Timer(0.05, listener.accept).start()
attempt(clients[3].connect, "a"), print(os.get_blocking(clients[3].fileno()))
""",
        "EAGAIN EAGAIN ok True",
    ),
    "sendfile sends from an offset or from the position": (
        """
file, (near, far) = made("a", data := bytes(range(256)) * 4096), pair(*SMALL)
got = []
(reader := threading.Thread(target=lambda: got.append(near.makefile("rb").read()))).start()
show(os.sendfile, far.fileno(), file, 6, 1 << 30), show(os.sendfile, far.fileno(), file, None, 9)
far.close(), reader.join(), print(got == [data[6:]], end=" ")
os.lseek(file, 65, 0), show(os.sendfile, made("b", b"-"), file, None, 3), show(os.lseek, file, 0, 1)
print(open("b").read(), end=" ")
for to, source, offset in [
    (os.open("b", os.O_WRONLY | os.O_APPEND), file, 0), (os.open("b", os.O_RDONLY), file, 0),
    (near.fileno(), os.open("a", os.O_WRONLY), 0), (near.fileno(), file, -1), (99, file, 0),
]:
    attempt(os.sendfile, to, source, offset, 1)
near, far = pair(*SMALL)
far.setblocking(False), print(0 < os.sendfile(far.fileno(), file, 0, 1 << 20) < 1 << 20, end=" ")
until(near, select.POLLIN)
near.close(), until(far), attempt(os.sendfile, far.fileno(), file, 0, 1)
""",
        "1048570 0 True 3 68 -ABC EINVAL EBADF EBADF EINVAL EBADF True ECONNRESET",
    ),
    "splice moves bytes between a pipe and sockets or files": (
        """
(out, into), (near, far), file = os.pipe(), pair(), made("a")
attempt(os.splice, out, far.fileno(), 9, None, None, os.SPLICE_F_NONBLOCK)
attempt(os.splice, file, far.fileno(), 9), attempt(os.splice, out, file, 9, 0)
show(os.splice, file, into, 4, 3), show(os.splice, out, far.fileno(), 9)
show(os.splice, near.fileno(), into, 9), show(os.splice, out, file, 3, None, 0)
show(os.splice, out, file, 9), print(open("a").read(), end=" ")
threading.Timer(0.05, os.close, [into]).start(), show(os.splice, out, file, 9)
""",
        "EAGAIN EINVAL ESPIPE 4 4 4 3 1 tententt 0",
    ),
    "a socket of IPv6 also serves IPv4, unless it is told not to": (
        """
ONLY = IPPROTO_IPV6, IPV6_V6ONLY, 1
both, only = tcp(family=AF_INET6), tcp(ONLY, family=AF_INET6)
both.bind(("::", 7000)), both.listen(), only.bind(("::", 7001)), only.listen()
for host in ("127.0.0.1", "::1", "::ffff:127.0.0.1"):
    near = create_connection((host, 7000))
    far, place = both.accept()
    print(near.getpeername()[0], place[0], far.getsockname()[:2] == (place[0], 7000), end=" ")
attempt(create_connection, ("127.0.0.1", 7001)), attempt(only.setsockopt, *ONLY)
attempt(tcp().bind, ("", 7000)), attempt(tcp().bind, ("", 7001))
attempt(tcp(family=AF_INET6).bind, ("2001:db8::1", 0))
udp = socket(AF_INET6, SOCK_DGRAM)
udp.bind(("::", 0)), socket(type=SOCK_DGRAM).sendto(b"a", ("127.0.0.1", udp.getsockname()[1]))
print(udp.recvfrom(1)[1][0])
""",
        (
            "127.0.0.1 ::ffff:127.0.0.1 True ::1 ::1 True ::ffff:127.0.0.1 ::ffff:127.0.0.1 True "
            "ECONNREFUSED EINVAL EADDRINUSE ok EADDRNOTAVAIL ::ffff:127.0.0.1"
        ),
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


HALF_CLOSED = """
near, far = pair(*SMALL, (IPPROTO_TCP, TCP_USER_TIMEOUT, 300))
far.shutdown(SHUT_WR), attempt(near.sendall, bytes(1 << 20)), attempt(far.makefile("rb").read)
"""


def test_a_timeout_is_no_orderly_end_for_a_peer_that_has_shut_down_its_side() -> None:
    """It would take a part of the message for all of it."""
    assert simulated(printed, program(HALF_CLOSED)) == "ETIMEDOUT ECONNRESET"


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


RECEIVES = """
udp = socket(AF_INET6, SOCK_DGRAM)
udp.bind(("::", 7000))
while True:
    data, place = udp.recvfrom(99)
    print(data.decode(), end=" ")
    udp.sendto(data, place)
"""
SENDS_MANY = """
udp = socket(type=SOCK_DGRAM)
udp.connect(("n2", 7000)), many(libc.sendmmsg, udp, [b"a", b"b"], 0)
udp.sendmsg([b"ccdde"], [(IPPROTO_UDP, 103, struct.pack("H", 2))])
udp.setsockopt(IPPROTO_UDP, 103, 3), udp.send(b"fffg")
print(*sorted(udp.recv(99).decode() for _ in range(7)))
"""


async def echoed(hosts) -> str:
    await start(hosts.hosts["n2"], program(RECEIVES))
    await asyncio.sleep(1)
    return await output(hosts.hosts["n1"], program(SENDS_MANY))


def test_batches_of_datagrams_reach_another_node_one_by_one() -> None:
    """Those of sendmmsg and UDP_SEGMENT; a socket of IPv6 gets them and answers."""
    assert simulated(echoed) == "a b cc dd e fff g"


KINDS = """
def made_by(call, *kind):
    return call(*kind, (ctypes.c_int * 2)()) >= 0 or ctypes.get_errno() not in LACKING
LACKING = errno.EAFNOSUPPORT, errno.EPROTONOSUPPORT
for call in (libc.socket, libc.socketpair):
    print([family for family in range(64) if made_by(call, family, SOCK_DGRAM, 0)])
for family in (AF_INET, AF_INET6):
    kinds = [(kind, protocol) for kind in range(11) for protocol in range(264)]
    print([kind for kind in kinds if made_by(libc.socket, family, *kind)])
print([protocol for protocol in range(32) if made_by(libc.socket, AF_NETLINK, SOCK_RAW, protocol)])
"""


def test_a_guest_gets_only_the_sockets_that_are_modelled() -> None:
    """Unix, TCP, UDP and routing. Network namespaces do not confine all of the others."""
    families, of_ip = "[1, 2, 10, 16]", "[(1, 0), (1, 6), (1, 262), (2, 0), (2, 17)]"

    assert simulated(printed, program(KINDS)).splitlines() == [*2 * [families], *2 * [of_ip], "[0]"]


def test_a_node_has_its_address_on_eth0() -> None:
    """It runs, and has nothing that is drawn or comes later, such as an address of IPv6."""
    shown = simulated(printed, ["sh", "-c", "ip -br address; ip -br link show eth0"]).split()

    assert " ".join(shown[4:10]) == "eth0 UNKNOWN 10.77.0.1/24 eth0 UNKNOWN 02:00:0a:4d:00:01"
    assert "LOWER_UP" in shown[10]


async def copied_before_a_power_loss(hosts, call: str, syncs: bool) -> str:
    code = f"""
file, source, (out, into) = made("a", b""), made("b", bytes(1 << 16)), os.pipe()
os.write(into, bytes(1 << 16)), os.sync(), {call}
{syncs} and os.fsync(file)
"""
    host = hosts.hosts["n1"]
    await output(host, program(code))
    await start(host, ["sleep", "60"])
    await host.lose_power()
    return await output(host, ["stat", "-c%s", "a"])


@pytest.mark.parametrize(
    "call", ["os.sendfile(file, source, 0, 1 << 16)", "os.splice(out, file, 1 << 16)"]
)
def test_what_is_copied_to_a_file_is_durable_only_after_a_sync(call: str) -> None:
    """The model of the disk sees these writes too."""
    sizes = [int(simulated(copied_before_a_power_loss, call, syncs)) for syncs in (False, True)]

    assert sizes[0] < sizes[1] == 1 << 16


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


@pytest.mark.long("simulator")
def test_a_server_that_sheds_requests_with_a_reset_is_not_convicted(tmp_path: Path) -> None:
    """An empty answer that ends in order would mean that the key has no value."""
    (system := tmp_path / "shedding.py").write_text(SHEDDING)
    words = ["run", "register", "--world", "sim", "--seed", "1", "--nemesis", "none", "--quiet"]

    code = main([*words, "--time-limit", "1.5", "--system", str(system), "--store", str(tmp_path)])

    assert code == 0


async def talk_on_unix_socket(hosts, kind):
    server = """
        import socket, sys, time
        one = socket.socket(socket.AF_UNIX, getattr(socket, sys.argv[1]))
        one.bind("/tmp/server")
        if one.type == socket.SOCK_STREAM:
            one.listen()
            one = one.accept()[0]
        else:
            one.connect(one.recvfrom(9, socket.MSG_PEEK)[1])
        one.send(one.recv(9).upper())
        time.sleep(100)
    """
    client = """
        import socket, sys, time
        time.sleep(1)
        one = socket.socket(socket.AF_UNIX, getattr(socket, sys.argv[1]))
        one.settimeout(1)
        one.bind("/tmp/client")
        if one.type == socket.SOCK_STREAM:
            one.connect("/tmp/server")
            one.send(b"hello")
        else:
            one.sendto(b"hello", "/tmp/server")
        print(one.recv(9).decode())
    """
    await start(hosts.hosts["n1"], python(server, kind))
    return await output(hosts.hosts["n2"], python(client, kind))


@pytest.mark.parametrize("kind", ["SOCK_STREAM", "SOCK_DGRAM"])
def test_bytes_on_a_unix_socket_wake_another_node(kind):
    """Nodes that talk through the kernel do not seem to hang."""
    assert simulated(talk_on_unix_socket, kind) == "HELLO"
