"""The same system calls on a mounted disk and on ext4 whose power the kernel cuts: both keep the
same.

Each case begins with durable files, renames ``old`` to ``new``, and makes its calls. Where the two
differ, docs/power-loss.md lists a limit. The cases wait for each writeback, so the mounted disk is
one without zeros; `test_cuts_of_ext4` does not wait.
"""

from __future__ import annotations

import ctypes
import errno
import fcntl
import mmap
import os
import platform
import socket
import stat
import struct
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

import pytest

from reprise.cluster.worlds.disks.loop_disk import LoopDisk
from reprise.cluster.worlds.disks.mounted.device import DeviceFault
from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.disks.mounted.unseen_calls import answer_calls
from reprise.cluster.worlds.linux import abi

pytestmark = [pytest.mark.real, pytest.mark.slow]

PAGE = 4096
FAR = 4 << 20
"""ext4 writes whole folios, of up to 2 MiB: this is in another than byte 0."""
SIZE = FAR + PAGE
LIBC = ctypes.CDLL(None, use_errno=True)
AIO = {"x86_64": (206, 209, 208, 207), "aarch64": (0, 2, 4, 1)}
"""Numbers of io_setup, io_submit, io_getevents and io_destroy."""
FSYNC = {"x86_64": "74", "aarch64": "82"}
LIMITS = Path(__file__).parents[2] / "docs" / "power-loss.md"


class Files:
    """A folder with ``data`` (written at 0 and at `FAR`, a hole between), ``reserved``
    and ``old``.
    """

    def __init__(self, folder: Path, closing: ExitStack) -> None:
        self.folder = folder
        self._closing = closing
        (folder / "sub").mkdir(parents=True)
        (folder / "old").touch()
        self.data = self.open("data", os.O_CREAT)
        self.reserved = self.open("reserved", os.O_CREAT)
        os.posix_fallocate(self.reserved, 0, 4 * PAGE)
        for file, offset in ((self.data, 0), (self.data, FAR), (self.reserved, 0)):
            os.pwrite(file, b"-" * PAGE, offset)
            os.utime(file, (0, 0))  # so that the next write changes the time, however soon
            os.fsync(file)
        os.fsync(self.directory("."))
        (folder / "old").rename(folder / "new")

    def open(self, name: str, flags: int = 0) -> int:
        file = os.open(self.folder / name, os.O_RDWR | flags)
        self._closing.callback(os.close, file)
        return file

    def directory(self, name: str) -> int:
        file = os.open(self.folder / name, os.O_RDONLY)
        self._closing.callback(os.close, file)
        return file

    def mapped(self, offset: int = 0) -> mmap.mmap:
        return self._closing.enter_context(mmap.mmap(self.data, SIZE - offset, offset=offset))


def put(file: int, offset: int = 0, flags: int = 0) -> int:
    """Write a page of ``x`` from aligned memory; return `file`."""
    with mmap.mmap(-1, PAGE) as page:
        page.write(b"x" * PAGE)
        os.pwritev(file, [page], offset, flags)
    return file


def put_with_aio(file: int, flags: int) -> None:
    """Write a page of ``x`` at 0 as libaio does, and wait for the result."""
    if platform.machine() not in AIO:
        pytest.skip("the numbers of the system calls of this processor are not known")
    setup, submit, events, destroy = AIO[platform.machine()]
    context, one = ctypes.c_ulong(), ctypes.c_long(1)
    event = ctypes.create_string_buffer(32)
    with mmap.mmap(-1, PAGE) as page:
        page.write(b"x" * PAGE)
        address = ctypes.addressof(ctypes.c_char.from_buffer(page))
        fields = struct.pack("QIIHhIQQqQII", 0, 0, flags, 1, 0, file, address, PAGE, 0, 0, 0, 0)
        request = ctypes.create_string_buffer(fields)
        assert LIBC.syscall(setup, one, ctypes.byref(context)) == 0
        assert LIBC.syscall(submit, context, one, ctypes.byref(ctypes.pointer(request))) == 1
        assert LIBC.syscall(events, context, one, one, event, None) == 1
        LIBC.syscall(destroy, context)
    assert struct.unpack("QQqq", event.raw)[2] == PAGE


def msync_header(files: Files) -> None:
    put(files.data, FAR)
    pages = files.mapped()
    pages[0] = ord("x")
    pages.flush(0, PAGE)


def msync_at_an_offset(files: Files) -> None:
    put(files.data)
    pages = files.mapped(FAR - PAGE)
    pages[PAGE] = ord("x")
    pages.flush(PAGE, PAGE)


def msync_all(files: Files) -> None:
    put(files.data, FAR)
    pages = files.mapped()
    pages[0] = ord("x")
    pages.flush()


def commit(files: Files) -> None:
    os.fsync(files.directory("sub"))


def rename(files: Files, old: str, new: str) -> None:
    (files.folder / old).rename(files.folder / new)


def in_turn(*steps):
    return lambda files: [step(files) for step in steps]


def after_a_commit(step):
    """`step` comes before the last commit, and the rename after it."""
    return in_turn(
        lambda f: rename(f, "new", "old"), step, commit, lambda f: rename(f, "old", "new")
    )


def fsync(files: Files) -> None:
    os.fsync(files.data)


def fdatasync(files: Files) -> None:
    os.fdatasync(files.data)


def chmod(files: Files) -> None:
    os.fchmod(files.data, 0o600)


def far(files: Files) -> None:
    put(files.data, FAR)


def append(files: Files) -> None:
    put(files.data, SIZE)


def written_and_closed(flags: int, offset: int = 0, name: str = "data", *, empty: bool = False):
    """Open a file, `empty` it with ftruncate if asked, write a page, and close it."""

    def step(files: Files) -> None:
        file = os.open(files.folder / name, os.O_RDWR | flags)
        if empty:
            os.ftruncate(file, 0)
        os.close(put(file, offset))

    return step


def writeback_ends(files: Files) -> None:
    """Wait for what ext4 has begun to write by itself, and begin nothing."""
    LIBC.sync_file_range(files.open("data"), ctypes.c_long(0), ctypes.c_long(0), 1)


REWRITE = written_and_closed(os.O_TRUNC)
DIRECT = os.O_DIRECT
CASES = {
    # name: (calls, the name that is left, the first byte of each of the pages 0, FAR and SIZE of
    # data)
    "no sync": (far, "old", b"--"),
    "fsync of a clean file": (fsync, "old", b"--"),
    "fdatasync of a clean file": (fdatasync, "old", b"--"),
    "fsync of an overwrite": (in_turn(far, fsync), "new", b"-x"),
    "fdatasync of an overwrite": (in_turn(far, fdatasync), "old", b"-x"),
    "fdatasync of an append": (in_turn(append, fdatasync), "new", b"--x"),
    "fdatasync of a filled hole": (lambda f: os.fdatasync(put(f.data, PAGE)), "new", b"--"),
    "fdatasync of reserved space": (lambda f: os.fdatasync(put(f.reserved, PAGE)), "new", b"--"),
    "fdatasync of reserved space, again": (lambda f: os.fdatasync(put(f.reserved)), "old", b"--"),
    "fdatasync of a truncate": (in_turn(lambda f: os.ftruncate(f.data, 1), fdatasync), "new", b"-"),
    "fdatasync of a new file": (lambda f: os.fdatasync(f.open("other", os.O_CREAT)), "new", b"--"),
    "fsync of a mode": (in_turn(chmod, fsync), "new", b"--"),
    "fdatasync of a mode": (in_turn(chmod, fdatasync), "old", b"--"),
    "fsync of the renamed file": (lambda f: os.fsync(f.open("new")), "new", b"--"),
    "fdatasync of the renamed file": (lambda f: os.fdatasync(f.open("new")), "old", b"--"),
    "fsync of another directory": (commit, "new", b"--"),
    "fsync of an overwrite before a commit": (in_turn(after_a_commit(far), fsync), "old", b"-x"),
    "fsync of an append before a commit": (in_turn(after_a_commit(append), fsync), "new", b"--x"),
    "a commit after an append": (in_turn(append, commit), "new", b"--"),
    "a commit after O_TRUNC": (
        in_turn(lambda f: put(f.open("data", os.O_TRUNC)), commit),
        "new",
        b"",
    ),
    "a rewritten file": (REWRITE, "old", b"--"),
    "a commit after a rewritten file": (in_turn(REWRITE, writeback_ends, commit), "new", b"x"),
    "a commit after a file rewritten by ftruncate": (
        in_turn(written_and_closed(0, empty=True), writeback_ends, commit),
        "new",
        b"x",
    ),
    "a commit after a rewritten file has grown": (
        in_turn(REWRITE, writeback_ends, written_and_closed(0, FAR), commit),
        "new",
        b"x",
    ),
    "a commit after a rewritten file is emptied": (
        in_turn(REWRITE, writeback_ends, lambda f: put(f.open("data", os.O_TRUNC)), commit),
        "new",
        b"",
    ),
    "a commit after a new file with O_TRUNC": (
        in_turn(
            lambda f: (f.folder / "data").unlink(),
            written_and_closed(os.O_CREAT | os.O_TRUNC),
            commit,
        ),
        "new",
        b"",
    ),
    "a commit after a replacing file has grown": (
        in_turn(
            written_and_closed(os.O_CREAT, name="other"),
            lambda f: rename(f, "other", "data"),
            writeback_ends,
            written_and_closed(0, FAR),
            commit,
        ),
        "new",
        b"x",
    ),
    "a commit after growth": (
        in_turn(lambda f: os.ftruncate(f.data, SIZE + 1), commit),
        "new",
        b"--\0",
    ),
    "O_SYNC overwrite": (lambda f: put(f.open("data", os.O_SYNC)), "new", b"x-"),
    "O_DSYNC overwrite": (lambda f: put(f.open("data", os.O_DSYNC)), "old", b"x-"),
    "O_DSYNC append": (lambda f: put(f.open("data", os.O_DSYNC), SIZE), "new", b"--x"),
    "RWF_DSYNC": (lambda f: put(f.data, 0, os.RWF_DSYNC), "old", b"x-"),
    "RWF_DSYNC and RWF_SYNC": (lambda f: put(f.data, 0, os.RWF_DSYNC | os.RWF_SYNC), "new", b"x-"),
    "libaio RWF_DSYNC": (
        lambda f: put_with_aio(f.open("data", DIRECT), os.RWF_DSYNC),
        "old",
        b"x-",
    ),
    "libaio RWF_SYNC": (lambda f: put_with_aio(f.open("data", DIRECT), os.RWF_SYNC), "new", b"x-"),
    "O_DSYNC header": (in_turn(far, lambda f: put(f.open("data", os.O_DSYNC))), "old", b"x-"),
    "O_SYNC header": (in_turn(far, lambda f: put(f.open("data", os.O_SYNC))), "new", b"x-"),
    "O_DSYNC header, append": (
        in_turn(append, lambda f: put(f.data, 0, os.RWF_DSYNC)),
        "old",
        b"x-",
    ),
    "O_DSYNC header, fdatasync": (
        in_turn(far, lambda f: put(f.data, 0, os.RWF_DSYNC), fdatasync),
        "old",
        b"xx",
    ),
    "msync of the header": (msync_header, "old", b"x-"),
    "msync at an offset": (msync_at_an_offset, "old", b"-x"),
    "msync of a written header": (
        in_turn(far, lambda f: put(f.data), lambda f: f.mapped().flush(0, PAGE)),
        "old",
        b"x-",
    ),
    "msync of all": (msync_all, "old", b"xx"),
}


@pytest.fixture(scope="module")
def started():
    """The disks of this module, by kind."""
    with ExitStack() as closing:
        yield {}, closing


@pytest.fixture(params=["ours", "ext4"])
def disk(request, require, started, tmp_path_factory):
    ours = request.param == "ours"
    require("fuse" if ours else "ext4", "is one of the two disks that are compared")
    disks, closing = started
    if ours not in disks:
        folder = tmp_path_factory.mktemp(request.param)
        disks[ours] = closing.enter_context(
            PowerDisk(folder / "source", folder / "mount", name_rule="ext4", zeros=False)
            if ours
            else LoopDisk(folder / "mount", "ext4")
        )
    return disks[ours]


def left_by(calls, disk, folder: Path) -> tuple[str, bytes]:
    with ExitStack() as closing:
        calls(Files(folder, closing))
        if isinstance(disk, LoopDisk):
            disk.cut()
    disk.power_loss()
    [name] = [name for name in ("old", "new") if (folder / name).exists()]
    data = (folder / "data").read_bytes()
    return name, b"".join(data[at : at + 1] for at in (0, FAR, SIZE))


@pytest.mark.parametrize("case", CASES)
def test_both_disks_keep_the_same(disk, case):
    """A sync stores names only if it commits the journal, and bytes only of its own range."""
    calls, name, data = CASES[case]

    assert left_by(calls, disk, disk.mount / case) == (name, data)


def left_of_an_append(disk, synced: int, appended: int, cut_at: int | None = None) -> bytes:
    """Append ``x`` to a synced file, truncate it and commit; return what follows the synced part
    after a power loss.
    """
    folder = disk.mount / f"append-{synced}-{appended}-{cut_at}"
    with ExitStack() as closing:
        files = Files(folder, closing)
        log = files.open("log", os.O_CREAT)
        os.write(log, b"-" * synced)
        os.fsync(log)
        os.write(log, b"x" * appended)
        if cut_at is not None:
            os.ftruncate(log, cut_at)
        os.fsync(files.open("other", os.O_CREAT))
        if isinstance(disk, LoopDisk):
            disk.cut()
    disk.power_loss()
    return (folder / "log").read_bytes()[synced:]


@pytest.mark.parametrize(
    ("synced", "appended", "cut_at", "left"),
    [
        (PAGE - 40, 40, PAGE - 10, b"x" * 30),
        (PAGE, 40, PAGE + 30, bytes(30)),
        (PAGE - 40, 2 * PAGE, PAGE + 30, bytes(70)),
    ],
    ids=["in a stored page", "in a new page", "in a new page after a stored one"],
)
def test_a_truncate_stores_its_last_page_if_that_has_a_block(disk, synced, appended, cut_at, left):
    """A program that cuts a torn record off its log after a kill does this."""
    assert left_of_an_append(disk, synced, appended, cut_at) == left


def test_a_disk_without_zeros_differs_in_a_short_append(disk):
    """A commit of ext4 stores the new length of a file that grows within its last block."""
    left = left_of_an_append(disk, PAGE - 40, 40)

    assert left == (bytes(40) if isinstance(disk, LoopDisk) else b"")
    assert "within its last page" in LIMITS.read_text().partition("--no-zeros")[2]


def appended_during_a_sync(disk, path: Path) -> tuple[int, int, int]:
    """Return the length of a file before a sync, last during it, and after a power loss."""
    file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    before = during = os.write(file, bytes(1 << 20))
    if isinstance(disk, PowerDisk):
        disk.fault(DeviceFault("slow", amount=200_000_000))
    sync = threading.Thread(target=os.fsync, args=[file])
    sync.start()
    with suppress(FileNotFoundError, ProcessLookupError):  # the thread has ended
        call = Path(f"/proc/self/task/{sync.native_id}/syscall")
        while True:
            os.write(file, b"x")
            if call.read_text().split()[0] == FSYNC[platform.machine()]:
                during = os.fstat(file).st_size
    sync.join()
    disk.cut() if isinstance(disk, LoopDisk) else disk.heal()
    os.close(file)
    disk.power_loss()
    return before, during, path.stat().st_size


def test_what_is_appended_during_a_sync_can_be_lost(disk):
    """What was there before it never is. Whether a write falls into a real sync is chance."""
    for attempt in range(50):
        before, during, left = appended_during_a_sync(disk, disk.mount / f"log{attempt}")
        assert left >= before
        if left < during:
            return
    pytest.fail("each sync has stored all that was appended while it ran")


@pytest.mark.parametrize("call", ["syncfs(os.open('.', 0))", "sync()"])
def test_a_sync_of_the_whole_disk_stores_everything(disk, call):
    """Also the pages of a mapping. Linux passes neither call to a mounted disk."""

    def store_and_sync(files: Files) -> None:
        files.mapped()[0] = ord("x")
        if isinstance(disk, LoopDisk):  # a real sync would flush all disks of this machine
            LIBC.syncfs(files.data)
        else:
            as_a_node(disk, f"libc.{call}")

    assert left_by(in_turn(far, store_and_sync), disk, disk.mount / call) == ("new", b"xx")


@pytest.mark.parametrize("disk", ["ours"], indirect=True)
def test_a_sync_of_another_disk_stores_nothing(disk):
    """Only its own descriptor names the mounted disk."""
    calls = in_turn(far, lambda _: as_a_node(disk, "libc.syncfs(os.open('/proc', 0))"))

    assert left_by(calls, disk, disk.mount / "elsewhere") == ("old", b"--")


def test_a_disk_knows_when_its_syncs_cannot_be_held(require, tmp_path):
    """Linux allows one listener, and here the program is below another."""
    require("fuse", "is the disk that would miss them")
    with PowerDisk(tmp_path / "source", tmp_path / "mount") as disk:
        outer, other_end = socket.socketpair()
        with outer, other_end, answer_calls(disk) as channel:
            files = [outer.fileno(), channel.fileno()]
            module = "reprise.cluster.worlds.linux.held_calls"
            code = f"from {module} import *; [*map(hold_calls, {files})]"
            words = [sys.executable, "-c", code]
            subprocess.run(words, pass_fds=files, cwd=LIMITS.parents[1], check=True)
        end_s = time.monotonic() + 60
        while not disk.may_miss_syncs:
            assert time.monotonic() < end_s
            time.sleep(0.005)


def as_a_node(disk: PowerDisk, code: str) -> None:
    """Run Python on `disk`, under the filter that the programs of nodes have."""
    with answer_calls(disk) as channel:
        start = (
            "import ctypes, os; from reprise.cluster.worlds.linux.held_calls import hold_calls\n"
            f"hold_calls({channel.fileno()}); libc = ctypes.CDLL(None); os.chdir('{disk.mount}')\n"
        )
        words = [sys.executable, "-c", start + code]
        subprocess.run(words, pass_fds=[channel.fileno()], cwd=LIMITS.parents[1], check=True)


def outcome(call, *arguments):
    """Return what a call returns, or the name of its error."""
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def fallocate(file: int, mode: int, offset: int = 0, length: int = PAGE):
    return outcome(abi.call, "fallocate", file, mode, ctypes.c_long(offset), ctypes.c_long(length))


def rename_with(files: Files, flags: int, old: str, new: str):
    names = (abi.AT_CWD, bytes(files.folder / old), abi.AT_CWD, bytes(files.folder / new))
    return outcome(abi.call, "renameat2", *names, flags)


def hard_links(files: Files):
    os.link(files.folder / "data", files.folder / "link")
    other, pages = files.open("link"), files.mapped()
    fcntl.flock(files.data, fcntl.LOCK_EX)
    whole_file = struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0)
    fcntl.fcntl(files.data, F_OFD_SETLK, whole_file)
    yield outcome(fcntl.flock, other, fcntl.LOCK_EX | fcntl.LOCK_NB)
    yield outcome(fcntl.fcntl, other, F_OFD_SETLK, whole_file)
    pages[0] = ord("x")
    yield os.pread(other, 1, 0), os.fstat(other).st_size - SIZE
    append(files)
    yield os.fstat(other).st_size - SIZE
    (files.folder / "data").unlink()
    yield os.fstat(files.data).st_nlink


def nameless_file(files: Files):
    file = put(files.open("sub", os.O_TMPFILE))
    yield os.fstat(file).st_nlink, [*(files.folder / "sub").iterdir()]
    os.link(f"/proc/self/fd/{file}", "named", dst_dir_fd=files.directory("sub"))
    yield os.fstat(file).st_nlink, (files.folder / "sub/named").read_bytes()[:1]
    (files.folder / "sub/named").unlink()
    commit(files)
    yield os.fstat(file).st_nlink, os.pread(file, 1, 0)


def flags_of_rename(files: Files):
    yield rename_with(files, NO_REPLACE, "new", "data"), rename_with(files, EXCHANGE, "new", "none")
    yield rename_with(files, EXCHANGE, "data", "sub"), rename_with(files, NO_REPLACE, "new", "none")
    yield (files.folder / "data").is_dir(), (files.folder / "sub").stat().st_size == SIZE
    yield os.pread(put(files.data), 1, 0), (files.folder / "sub").read_bytes()[:1]


def holes(files: Files):
    yield (
        os.lseek(files.data, 0, os.SEEK_HOLE) < FAR,
        outcome(os.lseek, files.data, SIZE, os.SEEK_DATA),
    )
    files.mapped()[FAR // 2] = ord("x")
    yield os.lseek(files.data, FAR // 2, os.SEEK_DATA) == FAR // 2


def modes_of_fallocate(files: Files):
    yield [fallocate(files.data, mode) for mode in (PUNCH_HOLE, UNSHARE, PUNCH_HOLE | KEEP_SIZE)]
    yield (
        fallocate(files.data, ZERO_RANGE, FAR, 2 * PAGE),
        fallocate(files.data, KEEP_SIZE, 2 * FAR),
    )
    yield (
        os.fstat(files.data).st_size - SIZE,
        os.pread(files.data, 1, 0),
        os.pread(files.data, 1, FAR),
    )
    yield os.fstat(files.reserved).st_blocks * 512 // PAGE


def extended_attributes(files: Files):
    yield outcome(os.getxattr, files.data, "user.key"), os.setxattr(files.data, "user.key", b"1")
    yield outcome(os.setxattr, files.data, "user.key", b"2", os.XATTR_CREATE)
    yield os.getxattr(files.folder / "data", "user.key"), "user.key" in os.listxattr(files.data)
    yield os.removexattr(files.data, "user.key"), outcome(os.removexattr, files.data, "user.key")


def other_calls_on_content(files: Files):
    copy = files.open("copy", os.O_CREAT)
    yield os.copy_file_range(files.data, copy, 3, 0), os.sendfile(copy, files.data, 0, 2)
    yield LIBC.sync_file_range(copy, ctypes.c_long(0), ctypes.c_long(0), 7), os.pread(copy, 9, 0)
    yield outcome(os.pwrite, files.open("data", DIRECT), b"x", 1)
    yield outcome(fcntl.ioctl, copy, FICLONE, files.data), os.isatty(copy)
    yield fcntl.ioctl(copy, SET_FLAGS, flags := fcntl.ioctl(copy, GET_FLAGS, bytes(8))) == flags


def kinds_of_files(files: Files):
    folder = files.directory("sub")
    os.mkfifo("pipe", dir_fd=folder)
    os.symlink("pipe", "link", dir_fd=folder)
    with socket.socket(socket.AF_UNIX) as server, socket.socket(socket.AF_UNIX) as client:
        server.bind(name := f"/proc/self/fd/{folder}/socket")
        server.listen()
        yield client.connect(name)
    paths = (files.folder / "sub").iterdir()
    yield {path.name: stat.filemode(path.lstat().st_mode)[0] for path in paths}
    yield outcome(os.rmdir, files.folder / "sub"), outcome(os.mkdir, files.folder / (256 * "x"))
    yield os.fstatvfs(folder).f_namemax


def a_removed_folder(files: Files):
    folder = files.directory("sub")
    (files.folder / "sub").rmdir()
    yield os.fstat(folder).st_nlink, os.fsync(folder), os.fchmod(folder, 0o700)


def time_of_birth(files: Files):
    words = ["stat", "--format", "%W %Y %s %h %F", files.folder / "data"]
    born_s, *rest = subprocess.check_output(words, text=True).split()
    yield abs(int(born_s) - time.time()) < 600, rest


def a_long_listing(files: Files):
    for number in range(700):
        (files.folder / "sub" / f"{number:040}").touch()
    yield len(set((files.folder / "sub").iterdir()))


F_OFD_SETLK, FICLONE, GET_FLAGS, SET_FLAGS = 37, 0x40049409, 0x80086601, 0x40086602
NO_REPLACE, EXCHANGE = 1, 2
KEEP_SIZE, PUNCH_HOLE, ZERO_RANGE, UNSHARE = 0x1, 0x2, 0x10, 0x40
ANSWERS = {
    hard_links: ["EAGAIN", "EAGAIN", (b"x", 0), PAGE, 1],
    nameless_file: [(0, []), (1, b"x"), (0, b"x")],
    flags_of_rename: [("EEXIST", "ENOENT"), (0, 0), (True, True), (b"x", b"x")],
    holes: [(True, "ENXIO"), True],
    modes_of_fallocate: [["ENOTSUP", "ENOTSUP", 0], (0, 0), (PAGE, b"\0", b"\0"), 4],
    extended_attributes: [("ENODATA", None), "EEXIST", (b"1", True), (None, "ENODATA")],
    other_calls_on_content: [(3, 2), (0, b"-----"), "EINVAL", ("ENOTSUP", False), True],
    kinds_of_files: [
        None,
        {"pipe": "p", "link": "l", "socket": "s"},
        ("ENOTEMPTY", "ENAMETOOLONG"),
        255,
    ],
    a_removed_folder: [(0, None, None)],
    time_of_birth: [(True, ["0", str(SIZE), "1", "regular", "file"])],
    a_long_listing: [700],
}


@pytest.mark.parametrize("calls", ANSWERS, ids=lambda calls: calls.__name__)
def test_both_disks_give_the_same_answers(disk, calls):
    """So none of these calls can make a failure unknown."""
    with ExitStack() as closing:
        assert [*calls(Files(disk.mount / calls.__name__, closing))] == ANSWERS[calls]

    assert isinstance(disk, LoopDisk) or disk.status().differences == []


def linked(files: Files, *, is_synced: bool) -> None:
    file = put(files.open(".", os.O_TMPFILE))
    if is_synced:
        os.fsync(file)
    (files.folder / "data").unlink()
    os.link(f"/proc/self/fd/{file}", "data", dst_dir_fd=files.directory("."))


def exchanged(files: Files) -> None:
    os.fsync(put(files.open("other", os.O_CREAT)))
    rename_with(files, EXCHANGE, "other", "data")


NEWER_CASES = {
    "O_TMPFILE, synced": (in_turn(partial(linked, is_synced=True), commit), "new", b"x"),
    "O_TMPFILE, not synced": (in_turn(partial(linked, is_synced=False), commit), "new", b""),
    "O_TMPFILE without a commit": (partial(linked, is_synced=True), "new", b"--"),
    "an exchange": (in_turn(exchanged, commit), "new", b"x"),
    "an exchange without a commit": (exchanged, "new", b"--"),
}


@pytest.mark.parametrize("case", NEWER_CASES)
def test_both_disks_keep_the_same_of_an_atomic_replacement(disk, case):
    """The new name needs a commit, and the new bytes a sync."""
    calls, name, data = NEWER_CASES[case]

    assert left_by(calls, disk, disk.mount / case) == (name, data)


@contextmanager
def filled(disk):
    """Let `disk` have no free block."""
    if isinstance(disk, PowerDisk):
        disk.fault(DeviceFault("full"))
        yield
        disk.heal()
        return
    with (disk.mount / "filler").open("wb") as filler:
        size = 0
        for step in (1 << 26, 1 << 20, PAGE, 1024):
            while fallocate(filler.fileno(), 0, size, step) == 0:
                size += step
        yield
    (disk.mount / "filler").unlink()
    LIBC.syncfs(root := os.open(disk.mount, os.O_RDONLY))
    os.close(root)


def test_a_full_disk_refuses_only_new_blocks(disk):
    """Blocks that were written or reserved can be changed, also through a mapping."""
    page = b"x" * PAGE
    with ExitStack() as closing:
        files = Files(disk.mount / "full", closing)
        small = files.open("small", os.O_CREAT)
        os.fsync(put(small))
        with filled(disk), mmap.mmap(small, PAGE) as pages:
            pages[0] = ord("m")
            places = [
                (files.data, 0),
                (files.reserved, PAGE),
                (files.data, FAR // 2),
                (small, PAGE),
            ]
            written = [outcome(os.pwrite, file, page, offset) for file, offset in places]
            reserved = [fallocate(files.reserved, 0), fallocate(files.reserved, 0, FAR, FAR)]

    assert (written, reserved) == ([PAGE, PAGE, "ENOSPC", "ENOSPC"], [0, "ENOSPC"])
    assert (disk.mount / "full/small").read_bytes()[:2] == b"mx"


REFUSED = {
    "FALLOC_FL_COLLAPSE_RANGE": "libc.fallocate(file, 8, ctypes.c_long(0), ctypes.c_long(4096))",
    "FALLOC_FL_INSERT_RANGE": "libc.fallocate(file, 32, ctypes.c_long(0), ctypes.c_long(4096))",
    "RENAME_WHITEOUT": "libc.renameat2(-100, b'file', -100, b'other', 4)",
    "RWF_NOWAIT": "libc.pwritev2(file, struct.pack('PN', id(0), 1), 1, ctypes.c_long(0), 8)",
    "ioctl FS_IOC_FIEMAP": "libc.ioctl(file, ctypes.c_ulong(0xC020660B), bytes(32))",
    "ioctl FS_IOC_SETFLAGS": "libc.ioctl(file, 0x40086602, struct.pack('q', 0x80))",
}


def test_each_call_that_only_ext4_carries_out_is_named(require, tmp_path):
    """A failure of the run is then unknown."""
    require("fuse", "is the disk that refuses them")
    calls = "\n".join(f"assert {call} == -1" for call in REFUSED.values())
    with PowerDisk(tmp_path / "source", tmp_path / "mount") as disk:
        (disk.mount / "file").write_bytes(bytes(3 * PAGE))
        as_a_node(disk, f"import struct; file = os.open('file', os.O_RDWR)\n{calls}")

        assert disk.status().differences == [*REFUSED]
