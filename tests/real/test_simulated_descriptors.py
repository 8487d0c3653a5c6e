"""The calls on open files and sockets have the errors and flags of their manual pages."""

from __future__ import annotations

from pathlib import Path

import pytest
from beside_linux import TOOLS, check_on_both, printed
from simulator_lab import python, simulated

pytestmark = [pytest.mark.slow, pytest.mark.real]

FILE_CALLS = """
read readv write writev pwrite64 pwritev pwritev2 ftruncate fallocate fsync fdatasync sync syncfs
mmap mprotect msync sendfile splice rt_sigaction io_setup io_submit io_getevents
io_cancel io_destroy copy_file_range setxattr lsetxattr fsetxattr removexattr lremovexattr
fremovexattr
"""
FILES = {
    "reads and writes check their buffers": (
        """
file, text, (out, into) = made("a"), memory("4x"), os.pipe()
many = memory("2050q", *1025 * [ctypes.addressof(text), 1])
for target in (file, into):
    tried("write", target, 8, 4), tried("writev", target, many, 1025), tried("writev", target, 8, 1)
    show(raw("write", target, text, 0), raw("writev", target, many, 2))
tried("pwritev", file, many, 1, -1), tried("pwrite64", into, text, 1), tried("write", out, text, 1)
tried("write", os.open("a", os.O_RDONLY), text, 1), tried("read", into, text, 1)
tried("readv", os.open(".", 0), many, 1), show(raw("read", os.pipe()[0], text, 0))
""",
        2 * "EFAULT EINVAL EFAULT 0 2 " + "EINVAL ESPIPE EBADF EBADF EBADF EISDIR 0",
    ),
    "O_APPEND moves the position, and can be set later": (
        """
file = made("a", b"12")
fcntl.fcntl(file, fcntl.F_SETFL, os.O_APPEND), os.lseek(file, 0, 0), os.write(file, b"3")
os.pwrite(file, b"4", 0), show(os.lseek(file, 0, 1)), fcntl.fcntl(file, fcntl.F_SETFL, 0)
os.pwritev(file, [b"5"], -1, os.RWF_APPEND), show(os.lseek(file, 0, 1))
os.lseek(file, 7, 0), os.write(file, b"6"), show(open("a", "rb").read())
""",
        "3 5 b'12345\\x00\\x006'",
    ),
    "a file is cut, grows, and gets holes": (
        """
file, size = made("a", b"x" * 8192), lambda: show(os.stat("a").st_size)
reading = os.open("a", os.O_RDONLY)
tried("ftruncate", file, -1), tried("ftruncate", reading), tried("fallocate", reading, 0, 0, 1)
for wrong in ((0, 0, 0), (0, -1, 1), (2, 0, 1), (0, 1 << 62, 1 << 62)):
    tried("fallocate", file, *wrong)
raw("fallocate", file, 1, 0, 1 << 16), size(), raw("fallocate", file, 0, 8192, 8), size()
raw("fallocate", file, 3, 1, 2), show(*os.pread(file, 4, 0))
os.ftruncate(file, 1), os.ftruncate(file, 2), show(*os.pread(file, 4, 0))
""",
        "EINVAL EINVAL EBADF EINVAL EINVAL ENOTSUP EFBIG 8192 8200 120 0 0 120 120 0",
    ),
    "only files and folders are synced": (
        """
for name in ("fsync", "fdatasync", "syncfs"):
    for file in (made("a"), os.open(".", 0), os.pipe()[0], os.open("a", os.O_PATH), 99):
        tried(name, file)
""",
        "ok ok EINVAL EBADF EBADF ok ok EINVAL EBADF EBADF ok ok ok EBADF EBADF",
    ),
    "a mapping and a descriptor see each other's writes": (
        """
file = made("a", bytes(4096))
at, private = raw("mmap", 0, 4096, 1, 1, file), mmap.mmap(file, 0, mmap.MAP_PRIVATE)
raw("mprotect", at, 4096, 3), ctypes.memmove(at, b"1", 1), os.pwrite(file, b"2", 1)
private[2] = 51
tried("msync", at, 4096, 4), show(os.pread(file, 3, 0), ctypes.string_at(at, 3))
tried("mmap", 0, 4096, 3, 1, os.open("a", 0)), tried("mmap", 0, 4096, 1, 1, file, 1), raw("sync")
""",
        "ok b'12\\x00' b'12\\x00' EACCES EINVAL",
    ),
    "copies between descriptors check their kinds": (
        """
file, (out, into), other = made("a"), os.pipe(), made("b", b"")
show(os.sendfile(into, file, 0, 3), os.splice(out, other, 9), os.sendfile(other, file, 3, 9))
tried("splice", file, 0, other, 0, 1)
tried("sendfile", out, file, 0, 1)
tried("rt_sigaction", 11, 0, 0, 4), show(open("b").read())
""",
        "3 3 4 EINVAL EBADF EINVAL content",
    ),
    "a range is copied from and to an offset or the position": (
        """
file, other = made("a"), made("b", b"")
show(os.copy_file_range(file, other, 3, 0), os.copy_file_range(file, other, 1 << 40, 3, 4))
show(os.lseek(other, 0, os.SEEK_CUR), open("b", "rb").read())
attempt(os.copy_file_range, file, os.open("b", os.O_RDONLY), 1, 0)
attempt(os.copy_file_range, file, os.pipe()[1], 1, 0)
""",
        "3 4 3 b'con\\x00tent' EBADF EINVAL",
    ),
    "extended attributes come and go": (
        """
file, key = made("a"), "user.key"
for target, follows in (("a", True), ("a", False), (file, True)):
    os.setxattr(target, key, b"1", follow_symlinks=follows), show(os.getxattr(file, key))
    os.removexattr(target, key, follow_symlinks=follows), attempt(os.getxattr, file, key)
""",
        " ".join(3 * ["b'1' ENODATA"]),
    ),
    "a context of asynchronous I/O ends": (
        """
raw("io_setup", 1, found := memory("q")), (context := struct.unpack("q", found)[0])
tried("io_submit", context, -1), show(raw("io_getevents", context, 0, 1, memory("32x")))
tried("io_cancel", context, memory("64x"), memory("32x"))
tried("io_destroy", context), tried("io_destroy", context)
""",
        "EINVAL 0 EINVAL ok EINVAL",
    ),
}

SOCKET_TOOLS = """
from socket import *
def pair():
    with create_server(("127.0.0.1", 0)) as listener:
        return create_connection(listener.getsockname()), listener.accept()[0]
def udp():
    (one := socket(type=SOCK_DGRAM)).bind(("127.0.0.1", 0))
    return one
def address(port, family=AF_INET):
    return memory("H", family).raw + struct.pack("!H4B8x", port, 127, 0, 0, 1)
"""
SOCKET_CALLS = """
socket socketpair bind listen accept accept4 connect shutdown getsockname getpeername setsockopt
getsockopt sendto sendmsg sendmmsg recvfrom recvmsg recvmmsg
"""
SOCKETS = {
    "a socket that is not connected refuses most calls": (
        SOCKET_TOOLS
        + """
one = socket()
attempt(one.recv, 1), attempt(os.read, one.fileno(), 1), attempt(one.send, b"x")
attempt(os.write, one.fileno(), b"x"), attempt(one.accept), attempt(one.getpeername)
attempt(one.shutdown, SHUT_RDWR), show(one.getsockname()[1]), one.listen()
attempt(one.recv, 1), attempt(one.send, b"x"), attempt(one.connect, ("127.0.0.1", 1))
""",
        "ENOTCONN ENOTCONN EPIPE EPIPE EINVAL ENOTCONN ENOTCONN 0 ENOTCONN EPIPE EISCONN",
    ),
    "addresses and lengths are checked": (
        SOCKET_TOOLS
        + """
file = socket().detach()
for name in ("bind", "connect"):
    tried(name, file, address(1), 4), tried(name, file, 8, 16), tried(name, file, address(1, 1), 16)
for length in (0, memory("i", -1)):
    tried("getsockname", file, memory("16x"), length)
    tried("getsockopt", file, 6, 1, length, length)
""",
        "EINVAL EFAULT EAFNOSUPPORT EINVAL EFAULT EAFNOSUPPORT EFAULT EFAULT EINVAL EINVAL",
    ),
    "so are descriptors, flags and options": (
        SOCKET_TOOLS
        + """
tried("setsockopt", socket().detach(), 6, 999, memory("i"), 4), tried("listen", os.pipe()[0])
tried("accept", 99), tried("socket", 2, 1 | 1 << 12), tried("socketpair", 2, 1, 0, memory("ii"))
tried("accept4", create_server(("127.0.0.1", 0)).detach(), 0, 0, 1), tried("accept", udp().detach())
""",
        "ENOPROTOOPT ENOTSOCK EBADF EINVAL ENOTSUP EINVAL ENOTSUP",
    ),
    "each direction is shut down by itself": (
        SOCKET_TOOLS
        + """
one, other = pair()
one.send(b"1"), one.shutdown(SHUT_WR), attempt(one.send, b"x"), show(other.recv(9), other.recv(9))
other.send(b"2"), show(one.recv(9)), attempt(one.shutdown, 9)
one, other = pair()
one.shutdown(SHUT_RD), show(one.recv(9)), attempt(other.send, b"3")
one.send(b"4"), show(other.recv(9))
""",
        "EPIPE b'1' b'' b'2' EINVAL b'' ok b'4'",
    ),
    "a shutdown ends an accept": (
        SOCKET_TOOLS
        + """
listener = create_server(at := ("127.0.0.1", 7000))
other = beside(attempt, listener.accept)
time.sleep(0.01), listener.shutdown(SHUT_RDWR), other.join(), attempt(create_connection, at)
""",
        "EINVAL ECONNREFUSED",
    ),
    "a refused socket can try again": (
        SOCKET_TOOLS
        + """
one = socket()
attempt(one.connect, at := ("127.0.0.1", 7001)), attempt(one.connect, at), attempt(one.recv, 1)
listener = create_server(at)
attempt(one.connect, at), attempt(one.connect, at)
one.send(b"x"), show(listener.accept()[0].recv(9))
""",
        "ECONNREFUSED ECONNREFUSED ENOTCONN ok EISCONN b'x'",
    ),
    "bytes can be looked at, counted and dropped": (
        SOCKET_TOOLS
        + """
one, other = pair()
attempt(other.recv, 1, MSG_DONTWAIT), one.sendmsg([b"12", b"34"], [], MSG_MORE), one.send(b"5")
show(other.recv(5, MSG_PEEK | MSG_WAITALL), fcntl.ioctl(other, 0x541B, bytes(4))[0])
show(other.recv_into(bytearray(2), 2, MSG_TRUNC)), attempt(other.recv, 1, MSG_ERRQUEUE)
show(other.recvmsg(9)), attempt(other.recv, 1, MSG_OOB), show(other.getsockopt(SOL_SOCKET, SO_TYPE))
show(other.getsockopt(SOL_SOCKET, SO_PEERCRED))
""",
        "EAGAIN b'12345' 5 2 EAGAIN (b'345', [], 0, None) EINVAL 1 0",
    ),
    "datagrams keep their bounds": (
        SOCKET_TOOLS
        + """
one, other = udp(), udp()
for data in (b"123", b"", b"45"):
    one.sendto(data, other.getsockname())
show(other.recvmsg(2)[::2], other.recv(9), other.recvfrom(9)[1] == one.getsockname())
attempt(one.sendto, bytes(65508), other.getsockname()), attempt(one.send, b"x")
one.connect(other.getsockname()), other.close(), one.send(b"x"), attempt(one.recv, 1)
tried("connect", one.fileno(), address(0, AF_UNSPEC), 16), attempt(one.getpeername)
show(raw("sendmmsg", one.fileno(), 0, 0))
tried("recvmmsg", one.fileno(), memory("64x"), 1, 0, memory("qq", 0, -1))
""",
        "(b'12', 32) b'' True EMSGSIZE EDESTADDRREQ ECONNREFUSED ok ENOTCONN 0 EINVAL",
    ),
    "a Unix socket carries descriptors and empty messages": (
        SOCKET_TOOLS
        + """
one, other = socketpair()
send_fds(one, [b"x"], [made("a")])
os.pwrite(recv_fds(other, 9, 1)[1][0], b"C", 0), show(open("a").read())
one, other = socketpair(type=SOCK_SEQPACKET)
one.send(b""), one.sendmsg([b"1", b"2"]), show(other.recv(9), other.recv(9)), other.close()
signal.signal(signal.SIGPIPE, signal.SIG_DFL), attempt(one.send, b"x", MSG_NOSIGNAL)
(one := socket(AF_UNIX)).bind("s"), show(stat.S_ISSOCK(os.stat("s").st_mode))
os.unlink("s"), show(os.listdir())
""",
        "Content b'' b'12' EPIPE True ['a']",
    ),
    "a large message with a descriptor is sent whole": (
        SOCKET_TOOLS
        + """
one, other = socketpair()
reader = beside(lambda: show(len(other.makefile("rb").read())))
send_fds(one, [bytes(1 << 20)], [made("a")]), one.close(), reader.join()
""",
        "1048576",
    ),
    "a connect that does not wait tells of its success once": (
        SOCKET_TOOLS
        + """
at = (listener := create_server(("127.0.0.1", 0))).getsockname()
(one := socket()).setblocking(False)
attempt(one.connect, at), select.select([], [one], [])
attempt(one.connect, at), attempt(one.connect, at)
""",
        "EINPROGRESS ok EISCONN",
    ),
}


def test_open_files_behave_as_on_linux(tmp_path: Path) -> None:
    """See write(2), fallocate(2), fsync(2) and mmap(2)."""
    check_on_both(FILES, FILE_CALLS, tmp_path)


def test_sockets_behave_as_on_linux(tmp_path: Path) -> None:
    """See tcp(7), udp(7), unix(7), connect(2) and shutdown(2)."""
    check_on_both(SOCKETS, SOCKET_CALLS, tmp_path)


DIRECT = """
file, page = os.open("a", os.O_RDWR | os.O_CREAT | os.O_DIRECT), memoryview(mmap.mmap(-1, 4096))
attempt(os.write, file, page), attempt(os.write, file, page[:100])
attempt(os.pwrite, file, page, 1)
"""


def test_a_direct_write_must_be_of_whole_sectors() -> None:
    """So it is on ext4; the folder of a test may be on a file system that takes any."""
    assert simulated(printed, python(TOOLS + DIRECT)) == "ok EINVAL EINVAL"


REPLACED = """
import threading
server = socket.create_server(("127.0.0.1", 0))
def connection():
    return socket.create_connection(server.getsockname()), server.accept()[0]
(old, old_peer), (new, new_peer) = connection(), connection()
def replace():
    while open(f"/proc/self/task/{os.getpid()}/stat").read().split()[2] != "S" or not begun:
        time.sleep(0.01)
    time.sleep(0.2), os.dup2(new.fileno(), old.fileno()), replaced.set(), old_peer.send(b"old")
    time.sleep(0.1), new_peer.send(b"new")
begun, replaced = False, threading.Event()
beside(replace)
begun = True
"""
CLOSED_MEANWHILE = {
    "recv": (f"{REPLACED}show(old.recv(9), old.recv(9))", "b'old' b'new'"),
    "readv": (
        f"{REPLACED}show(os.readv(old.fileno(), [a := bytearray(2), a]), a[:1].hex())",
        "3 64",
    ),
    "recvmsg": (f"{REPLACED}show(old.recvmsg(9, 99)[:3])", "(b'old', [], 0)"),
    "select": (
        f"{REPLACED}select.select([old], [], [], 1), replaced.wait(), show(old.recv(9))",
        "b'new'",
    ),
}


def test_a_read_that_waits_keeps_its_file_when_another_thread_closes_it(tmp_path: Path) -> None:
    """Or a client that has timed out would take the answer of the next one; see close(2)."""
    check_on_both(CLOSED_MEANWHILE, "recvfrom readv recvmsg", tmp_path)
