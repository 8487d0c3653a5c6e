"""Files and the facts of the machine are as on Linux, and nothing of the real machine shows."""

from __future__ import annotations

import os
import socket
from pathlib import Path

import pytest
from beside_linux import TOOLS, check_on_both, printed
from simulator_lab import output, python, simulated, start

pytestmark = [pytest.mark.slow, pytest.mark.real]

NAME_CALLS = """
open openat creat truncate mkdir mkdirat mknod mknodat symlink symlinkat unlink unlinkat rmdir
rename renameat renameat2 link linkat
"""
NAMES = {
    "an empty path is no file, and a slash asks for a folder": (
        """
made("a"), os.mkdir("d"), os.symlink("d", "l"), os.mkdir("in"), os.chdir("in")
for call in (os.rmdir, os.unlink, lambda it: os.rename(it, "../x"), lambda it: os.link(it, "x")):
    attempt(call, "")
os.chdir("..")
attempt(os.unlink, "a/"), attempt(os.rename, "a", "b/"), attempt(os.rename, "a/", "b")
attempt(os.rmdir, "l/"), attempt(os.truncate, "a/", 0), attempt(os.link, "a", "b/")
attempt(os.unlink, "no/../a"), attempt(os.unlink, "a/../a"), attempt(os.rename, "d/", "e/")
show(*sorted(os.listdir()))
""",
        4 * "ENOENT " + 5 * "ENOTDIR " + "ENOENT ENOENT ENOTDIR ok a e in l",
    ),
    "names are made and removed with the errors of their kinds": (
        """
tried("creat", b"a", 0o644), tried("open", b"a", os.O_CREAT | os.O_EXCL), tried("mkdir", b"a")
tried("mkdirat", -100, b"d", 0o755), tried("mknod", b"d/n", stat.S_IFREG), tried("rmdir", b"d")
tried("symlink", b"x", b"a"), tried("symlinkat", b"x", -100, b"l"), tried("unlink", b"d")
tried("rmdir", b"a"), tried("unlinkat", -100, b"a", 1), tried("link", b"d", b"e")
tried("link", b"a", b"l"), tried("linkat", -100, b"a", -100, b"b", 1)
""",
        "ok EEXIST EEXIST ok ok ENOTEMPTY EEXIST ok EISDIR ENOTDIR EINVAL EPERM EEXIST EINVAL",
    ),
    "a folder that is not writable keeps its names": (
        """
os.mkdir("d"), made("d/a"), made("b"), os.chmod("d", 0o555), drop_capabilities()
attempt(os.unlink, "d/a"), attempt(os.rename, "d/a", "c"), attempt(os.rename, "b", "d/b")
attempt(os.link, "b", "d/b"), attempt(made, "d/c"), os.chmod("d", 0o755)
""",
        "EACCES EACCES EACCES EACCES EACCES",
    ),
    "a rename replaces, refuses to, or exchanges": (
        """
made("a", b"1"), made("b", b"2"), os.makedirs("d/e"), os.link("a", "c")
rename = lambda old, new, flags: tried("renameat2", -100, old, -100, new, flags)
rename(b"a", b"b", 1), rename(b"a", b"b", 2), rename(b"a", b"no", 2), rename(b"a", b"b", 3)
rename(b"d", b"d/e", 2), rename(b"d", b"d/e/f", 0), rename(b"a", b"d", 0), rename(b"d", b"a", 0)
tried("renameat", -100, b"b", -100, b"c"), tried("rename", b"d/e", b"d"), rename(b"d", b"c", 2)
show(*sorted(os.listdir()), *(open(name).read() for name in "abd"))
""",
        "EEXIST ok ENOENT EINVAL EINVAL EINVAL EISDIR ENOTDIR ok ENOTEMPTY ok a b c d 2 1 1",
    ),
    "a file without a name can get one": (
        """
def link(file, name):
    tried("linkat", -100, b"/proc/self/fd/%d" % file, -100, name, 0x400)
os.close(os.open(".", os.O_TMPFILE | os.O_RDWR))
file, never = (os.open(".", os.O_TMPFILE | os.O_RDWR | more) for more in (0, os.O_EXCL))
os.write(file, b"1"), os.fsync(file), show(os.listdir(), os.fstat(file).st_nlink)
link(file, b"a"), link(never, b"b"), os.write(file, b"2"), attempt(os.open, ".", os.O_TMPFILE)
show(os.listdir(), os.fstat(file).st_nlink, open("a").read())
""",
        "[] 0 ok ENOENT EINVAL ['a'] 1 12",
    ),
    "a removed folder takes no new names": (
        """
os.mkdir("d"), os.chdir("d"), os.rmdir("../d")
attempt(made, "a"), attempt(os.mkdir, "b"), attempt(os.getcwd), os.sync()
""",
        "ENOENT ENOENT ENOENT",
    ),
    "opening a FIFO waits for its other end": (
        """
os.mkfifo("f"), attempt(os.open, "f", os.O_WRONLY | os.O_NONBLOCK)
def write():
    with open("f", "w") as file:
        file.write("x")
read = lambda: show(open("f").read())
for first, second in ((write, read), (read, write)):
    child(first), time.sleep(0.05), second(), os.wait()
signal.signal(signal.SIGALRM, lambda *_: None), signal.setitimer(0, 0.005, 0.005)
tried("open", b"f", os.O_RDONLY), tried("open", b"f", os.O_WRONLY), signal.alarm(0)
attempt(os.open, "f", os.O_WRONLY | os.O_NONBLOCK), attempt(os.open, "f", os.O_RDWR)
attempt(os.open, "f", os.O_RDONLY), attempt(os.open, "f", os.O_WRONLY)
""",
        "ENXIO x x EINTR EINTR ENXIO ok ok ok",
    ),
}

STATUS_CALLS = """
stat lstat fstat newfstatat statfs fstatfs chmod fchmod fchmodat chown lchown fchown fchownat utime
utimes futimesat utimensat chroot
"""
TIMES = """
def times(name):
    found = os.lstat(name)
    return [round(one) if one < 1000 else "now" for one in (found.st_atime, found.st_mtime)]
"""
STATUS = {
    "times are set, left out, and renewed by a write": (
        TIMES
        + """
for name in (b"a", b"/dev/shm/%s" % uuid.uuid4().hex.encode()):
    file = made(name)
    raw("utime", name, memory("qq", 1, 2)), show(*times(name))
    raw("utimes", name, memory("4q", 3, 0, 4, 0)), show(*times(name))
    raw("futimesat", -100, name, memory("4q", 5, 0, 6, 0)), show(*times(name))
    raw("utimensat", file, 0, memory("4q", 0, (1 << 30) - 2, 7, 0)), show(*times(name))
    tried("utimensat", file, 0, memory("4q", 8, 10**9, 8, 0)), show(*times(name))
    os.write(file, b"x"), show(*times(name)), os.unlink(name)
""",
        " ".join(2 * ["1 2 3 4 5 6 5 7 EINVAL 5 7 5 now"]),
    ),
    "the root folder may be entered again": (
        """
made("a"), os.chroot("/"), show(int(os.path.exists("a")))
""",
        "1",
    ),
    "a symbolic link has times of its own": (
        TIMES
        + """
made("a"), os.symlink("a", "l"), os.utime("l", (1, 2)), os.utime("l", (3, 4), follow_symlinks=False)
show(*times("a"), *times("l"))
""",
        "1 2 3 4",
    ),
    "attributes and names change only the time of change": (
        """
file = made("a")
changes = [("chmod", b"a", 0o600), ("fchmod", file, 0o640), ("fchmodat", -100, b"a", 0o644)]
changes += [(name, b"a", 0, 0) for name in ("chown", "lchown")] + [("fchown", file, 0, 0)]
changes += [("fchownat", -100, b"a", 0, 0), ("link", b"a", b"b"), ("rename", b"b", b"c")]
for change in changes:
    old = os.stat("a")
    time.sleep(0.03), raw(*change), (new := os.stat("a"))
    show(int(new.st_ctime_ns > old.st_ctime_ns and new.st_mtime_ns == old.st_mtime_ns))
""",
        "1 1 1 1 1 1 1 1 1",
    ),
    "each way to ask tells the same": (
        """
file, found = made("a"), [memory("144x") for _ in range(4)]
raw("stat", b"a", found[0]), raw("lstat", b"a", found[1]), raw("fstat", file, found[2])
raw("newfstatat", file, b"", found[3], 0x1000), show(len({one.raw for one in found}))
show(os.statvfs("a").f_namemax, os.fstatvfs(file).f_bavail > 0), attempt(os.statvfs, "no")
""",
        "1 255 True ENOENT",
    ),
    "pipes and sockets are not one file": (
        """
files = [*os.pipe(), os.pipe()[0], socket.socket().detach(), os.memfd_create("a")]
show(len({os.fstat(one)[1:3] for one in [*files, os.dup(files[3])]}))
""",
        "4",
    ),
    "the folder of a file is among the mounts": (
        """
folder = os.getcwd()
while not os.path.ismount(folder):
    folder = os.path.dirname(folder)
for name, at in (("mounts", 1), ("self/mounts", 1), ("self/mountinfo", 4)):
    show(folder in [line.split()[at] for line in open(f"/proc/{name}")])
show(subprocess.call(["df", "."], stdout=subprocess.DEVNULL))
""",
        "True True True 0",
    ),
}

FACT_CALLS = """
clock_gettime gettimeofday time times getrusage sysinfo uname getrandom pread64 preadv preadv2
getcpu sched_getaffinity getpriority setpriority shmctl semctl ioctl prctl personality setrlimit
prlimit64 inotify_add_watch
"""
FACTS = {
    "the clocks agree": (
        """
raw("gettimeofday", now := memory("qq")), show(abs(struct.unpack("qq", now)[0] - time.time()) < 99)
show(abs(raw("time") - time.clock_gettime(time.CLOCK_TAI)) < 99), tried("time", 8)
raw("sysinfo", about := memory("112x")), (uptime := float(open("/proc/uptime").read().split()[0]))
show(abs(struct.unpack_from("q", about)[0] - uptime) < 99), attempt(time.clock_gettime, 99)
tried("clock_gettime", 1, 0), time.sleep(0.02)
show(float(open("/proc/uptime").read().split()[0]) > uptime)
""",
        "True True EFAULT True EINVAL EFAULT True",
    ),
    "a sleep uses no processor time, and a loop does": (
        """
own = time.pthread_getcpuclockid(threading.get_ident())
for read in (time.process_time, time.thread_time, lambda: time.clock_gettime(own)):
    began = read()
    time.sleep(0.1), show(read() - began < 0.09)
for read in (time.process_time, lambda: resource.getrusage(0)[:2], lambda: os.times()[:2]):
    began = read()
    while read() == began:
        pass
tried("getrusage", 9, memory("144x"))
""",
        "True True True EINVAL",
    ),
    "random bytes come in full": (
        """
file, parts = os.open("/dev/urandom", os.O_RDONLY), [bytearray(8), bytearray(8)]
show(len(os.getrandom(1 << 21)), len(os.pread(file, 8, 0)), os.readv(file, parts))
show(os.preadv(file, parts, -1, os.RWF_HIPRI), raw("preadv", file, 0, 0, 0), parts[0] != parts[1])
tried("getrandom", memory("x"), 1, 8), tried("getrandom", 0, 1)
""",
        "2097152 8 16 16 0 True EINVAL EFAULT",
    ),
    "a process finds itself": (
        """
fields = open("/proc/self/stat").read().rpartition(")")[2].split()
status = dict(line.split(":\\t") for line in open("/proc/thread-self/status"))
show(fields[0], int(fields[1]) == int(status["PPid"]) == os.getppid(), int(status["Threads"]))
os.waitid(os.P_PID, pid := child(int), os.WEXITED | os.WNOWAIT)
show(open(f"/proc/{pid}/stat").read().rpartition(")")[2].split()[0])
show(os.uname().release == open("/proc/sys/kernel/osrelease").read().strip())
""",
        "R True 1 Z True",
    ),
    "processors and priorities": (
        """
raw("getcpu", number := memory("i")), show(number.raw[0] in os.sched_getaffinity(0))
tried("sched_getaffinity", 0, 1, memory("q")), attempt(os.sched_getaffinity, 1 << 30)
os.setpriority(os.PRIO_PROCESS, 0, 99), show(os.nice(0)), tried("getpriority", 9)
""",
        "True EINVAL ESRCH 19 EINVAL",
    ),
    "shared memory and semaphores tell when they were made": (
        """
about = memory("112x")
near = lambda at: show(abs(struct.unpack_from("q", about, at)[0] - time.time()) < 999)
raw("shmctl", name := raw("shmget", 0, 4096, 0o600), 2, about), raw("shmctl", name, 0), near(72)
raw("semctl", name := raw("semget", 0, 1, 0o600), 0, 2, about), raw("semctl", name), near(64)
""",
        "True True",
    ),
    "any socket tells the address of a device, and terminals work": (
        """
for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
    one = socket.socket(type=kind)
    show(socket.inet_ntoa(fcntl.ioctl(one, 0x8915, b"lo".ljust(40, b"\\0"))[20:24]))
attempt(fcntl.ioctl, one, 0x8915, b"none".ljust(40, b"\\0"))
outer, inner = os.openpty()
os.write(outer, b"x\\n"), show(os.isatty(inner), os.read(inner, 9)), attempt(made, "/dev/full")
""",
        "127.0.0.1 127.0.0.1 ENODEV True b'x\\n' ENOSPC",
    ),
    "settings that are ignored are accepted": (
        """
tried("prctl", 26, 1), tried("personality", 0), tried("setrlimit", 0, memory("qq", 999, 999))
tried("prlimit64", 0, 1, memory("qq", 1 << 40, 1 << 40))
tried("sched_setaffinity", 0, 8, b"\\xff" * 8)
tried("inotify_add_watch", watch := raw("inotify_init"), b".", 0x100), made("a")
show(os.read(watch, 99)[16:17])
""",
        "ok ok ok ok ok ok b'a'",
    ),
}


def test_names_change_as_on_linux(tmp_path: Path) -> None:
    """See path_resolution(7), rename(2), open(2) and fifo(7)."""
    check_on_both(NAMES, NAME_CALLS, tmp_path)


def test_files_have_the_status_that_they_have_on_linux(tmp_path: Path) -> None:
    """See inode(7) and utimensat(2)."""
    check_on_both(STATUS, STATUS_CALLS, tmp_path)


def test_a_program_learns_about_its_machine_as_on_linux(tmp_path: Path) -> None:
    """The numbers differ, but not how they relate."""
    check_on_both(FACTS, FACT_CALLS, tmp_path)


PORT_CALLS = "readlink readlinkat"
OPEN_PORTS = {
    "ss lists the sockets with their process": (
        """
servers = [socket.create_server(("127.0.0.1", 7000)), socket.create_server(("::", 7001), family=10)]
client = socket.create_connection(("127.0.0.1", 7000), source_address=("127.0.0.1", 7002))
accepted, unused, closed = servers[0].accept(), socket.socket(), socket.create_server(("", 7003))
closed.close()
listed = subprocess.getoutput("ss -Hantp 2>/dev/null").replace("*:", "[::]:")
for words in sorted(map(str.split, listed.splitlines()), key=lambda words: (words[0], words[3])):
    show(words[0], words[3], f"pid={os.getpid()}," in words[-1])
""",
        (
            "ESTAB 127.0.0.1:7000 True ESTAB 127.0.0.1:7002 True "
            "LISTEN 127.0.0.1:7000 True LISTEN [::]:7001 True"
        ),
    ),
    "the link of a descriptor has the inode of its status": (
        """
for kind, file in (("pipe", os.pipe()[0]), ("socket", socket.socket().detach())):
    link, text = f"/proc/self/fd/{file}", memory("4s")
    show(os.readlink(link) == f"{kind}:[{os.fstat(file).st_ino}]")
    show(raw("readlinkat", -100, link.encode(), text, 4), text.raw)
    tried("readlink", link.encode(), text, 0), tried("readlink", link.encode(), 8, 4)
attempt(os.readlink, "/proc/self/fd/999")
""",
        "True 4 b'pipe' EINVAL EFAULT True 4 b'sock' EINVAL EFAULT ENOENT",
    ),
}


def test_a_script_finds_the_open_ports_as_on_linux(tmp_path: Path) -> None:
    """Galera's script for a state transfer waits until ss lists its port."""
    check_on_both(OPEN_PORTS, PORT_CALLS, tmp_path)


SEES = """
import fcntl, signal, socket, sys, time
file = os.open("/dev/urandom", os.O_RDONLY)
print(os.pread(file, 8, 0), os.statvfs("/"), os.statvfs(".").f_fsid, os.fstat(os.pipe()[0]))
print(time.process_time(), os.times(), open("/proc/self/status").read(), open("/etc/mtab").read())
(listener := socket.socket()).listen(), print(open("/proc/net/tcp").read())
print(os.readlink(f"/proc/self/fd/{listener.fileno()}"), os.readlink(f"/dev/fd/{os.pipe()[0]}"))
open("/tmp/new-file", "w").write("a")
print(os.stat("/tmp/new-file"), open("/proc/sys/fs/file-nr").read())
libc.personality(0), subprocess.call([sys.executable, "-ISc", "print(id(1.5))"])
print(os.uname().release, *sorted(os.listdir("/dev")))
attempt(open, "//proc/./sys/fs/inode-nr"), attempt(fcntl.ioctl, file, 0x80045200, bytes(4))
attempt(socket.socket(socket.AF_UNIX).connect, sys.argv[1])
"""


def test_a_program_sees_nothing_of_the_real_machine(tmp_path: Path) -> None:
    """Not its randomness, free space, counters, kernel or devices, and not a server on it."""
    with socket.socket(socket.AF_UNIX) as server:
        # The path of a socket is short, so it leads through the folder's descriptor.
        folder = os.open(tmp_path, os.O_PATH)
        server.bind(f"/proc/self/fd/{folder}/s"), server.listen(), os.close(folder)
        command = python(f"{TOOLS}os.symlink({str(tmp_path)!r}, 'real'){SEES}", "real/s")
        first, again = (simulated(printed, command) for _ in range(2))

    assert first == again
    assert first.splitlines()[-2:] == [
        "5.12.0 fd full null ptmx pts random shm stderr stdin stdout tty urandom zero",
        "ENOENT ENOTTY ECONNREFUSED",
    ]


PUBLISHES = """
made("b", b"old"), made("c", b"new"), os.sync()
file = os.open(".", os.O_TMPFILE | os.O_WRONLY)
os.write(file, bytes(1 << 16)), {syncs} and os.fsync(file)
libc.linkat(-100, b"/proc/self/fd/%d" % file, -100, b"a", 0x400)
os.fsync(os.open(".", os.O_RDONLY))
libc.renameat2(-100, b"b", -100, b"c", 2), os.open(".", os.O_TMPFILE | os.O_WRONLY)
"""


async def published_before_a_power_loss(hosts, syncs: bool) -> list[str]:
    host = hosts.hosts["n1"]
    await output(host, python(TOOLS + PUBLISHES.format(syncs=syncs)))
    await start(host, ["sleep", "60"])
    await host.lose_power()
    return (await output(host, ["sh", "-c", "echo $(ls -A); stat -c%s a; cat b c"])).split("\n")


def test_a_file_from_o_tmpfile_needs_a_sync_and_an_exchange_is_atomic() -> None:
    """A power loss leaves no other name."""
    synced = simulated(published_before_a_power_loss, True)
    others = (simulated(published_before_a_power_loss, False, seed=seed) for seed in range(20))
    lost = next(line for line in others if line[1] != "65536")

    assert synced[:2] == ["a b c", "65536"]
    assert lost[0] == "a b c"
    assert {synced[2], lost[2]} <= {"oldnew", "newold"}
