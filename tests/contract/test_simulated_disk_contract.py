"""The same program runs on the mounted and on the simulated disk; a power loss leaves the same
files.
"""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest
from simulator_lab import output, python, simulated

from reprise.cluster.worlds.disks.mounted.device import DeviceFault
from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.world import DiskCrash, DiskFault

pytestmark = [pytest.mark.slow, pytest.mark.real]

BEFORE = """
import os
os.mkdir("d")
for name in ("a", "b", "c", "d/e", "mapped"):
    open(name, "wb").write(name[-1].encode() * 9000)
"""
TOOLS = """
import ctypes, mmap, os
def opened(name, flags=0): return os.open(name, os.O_RDWR | flags)
def sync(name): os.fsync(os.open(name, os.O_RDONLY))
"""
CASES = {
    "writes": """
os.writev(opened("a", os.O_APPEND), [b"x" * 3000, b"y" * 3000])
os.pwritev(opened("b"), [b"x" * 700, b"y" * 5000], 100)
os.dup2(opened("c"), 1), print("to standard output")
os.write(opened("d/e"), b"synced"), sync("d/e"), os.write(opened("d/e"), b"not")
""",
    "synchronous and direct writes": """
os.pwrite(opened("a"), b"not synced", 8500), os.write(opened("a", os.O_DSYNC), b"synced")
os.pwritev(opened("b"), [b"synced"], 0, os.RWF_DSYNC)
block = mmap.mmap(-1, 4096)
block.write(b"direct"), os.write(opened("c", os.O_DIRECT), block)
""",
    "lengths": """
os.truncate("a", 10), sync("a"), os.ftruncate(opened("b"), 20000), opened("c", os.O_TRUNC)
os.posix_fallocate(opened("d/e"), 0, 30000)
""",
    "names": """
os.write(opened("new", os.O_CREAT), b"new"), sync("new"), os.rename("new", "a"), sync(".")
os.unlink("b"), os.link("c", "d/link"), os.symlink("c", "symbolic"), os.mkdir("f")
os.chdir("d"), os.rename("e", "../moved"), os.write(opened("../symbolic"), b"through a link")
""",
    "a removed file that is open": """
file = opened("a")
os.unlink("a"), os.write(file, b"written later"), os.unlink("d/e"), os.rmdir("d")
""",
    "mapped writes": """
memory = mmap.mmap(opened("mapped"), 9000)
memory[:6], memory[5000:5006] = b"synced", b"absent"
memory.flush(0, 4096)
other = mmap.mmap(opened("a"), 9000)
other[:6] = b"synced"
sync("a")
other[:6] = b"absent"
libc = ctypes.CDLL(None)
libc.mmap.restype = ctypes.c_void_p
address = ctypes.c_void_p(libc.mmap(None, 4096, mmap.PROT_READ, mmap.MAP_SHARED, opened("b"), 0))
libc.mprotect(address, 4096, 3), ctypes.memmove(address, b"absent", 6)
""",
    "rewritten files": """
for name in ("a", "b", "c"):
    with open(name, "w") as file:
        file.write("new")
os.write(opened("b", os.O_APPEND), b"appended"), os.write(opened("c", os.O_TRUNC), b"still open")
file = opened("d/e")
os.ftruncate(file, 0), os.write(file, b"new"), os.close(file)
os.truncate("mapped", 0), os.write(file := opened("mapped"), b"new"), os.close(file)
os.write(opened("other", os.O_CREAT), b"synced"), os.fsync(opened("other"))
""",
    "both flags of a sync": """
os.pwritev(opened("a"), [b"synced"], 0, os.RWF_DSYNC | os.RWF_SYNC), os.write(opened("b"), b"not")
""",
    "copies": """
import shutil
shutil.copyfile("a", "b")
try:
    os.copy_file_range(opened("a"), opened("c"), 100)
except OSError:
    os.write(opened("c"), b"a" * 100)
""",
}
TORN = ("writes", "lengths", "names")


def tree(folder: Path) -> dict[str, object]:
    return {
        str(path.relative_to(folder)): os.readlink(path)  # noqa: PTH115
        if path.is_symlink()
        else path.is_file() and path.read_bytes()
        for path in folder.rglob("*")
    }


def work() -> list[tuple[str, int | None]]:
    return [(name, None) for name in CASES] + [(name, seed) for seed, name in enumerate(TORN, 1)]


RESET = python(
    (
        "import shutil, os\n[shutil.rmtree(n) if os.path.isdir(n) and not os.path.islink(n) else "
        "os.unlink(n) for n in os.listdir()]"
    )
    + BEFORE
)


async def on_the_simulated_disk(hosts):
    host, trees = hosts.hosts["n1"], []
    for name, seed in work():
        host.run(RESET)
        await host.settle()
        host.run(python(TOOLS + CASES[name]))
        written = tree(host.data)
        host.disk.power_loss(seed)
        trees.append((written, tree(host.data)))
    return trees


@pytest.mark.long("simulator")
@pytest.mark.parametrize("rule", ["ext4", "posix"])
def test_both_disks_lose_the_same(rule: str, tmp_path: Path, require) -> None:
    """In every case something is lost, and with a seed both tear alike."""
    require("fuse", "mounts the disk")
    found = simulated(on_the_simulated_disk, name_rule=rule)

    with PowerDisk(tmp_path / "source", tmp_path / "mount", name_rule=rule) as disk:
        for (name, seed), (written, left) in zip(work(), found, strict=True):
            subprocess.run(RESET, cwd=disk.mount, check=True)
            disk.settle()
            subprocess.run(python(TOOLS + CASES[name]), cwd=disk.mount, check=True)
            assert tree(disk.mount) == written, name
            disk.power_loss(seed, in_order=True)
            assert tree(disk.mount) == left, (name, seed)
            assert seed is not None or left != written, name


DURING_A_SYNC = """
import os, sys, threading, time
file = os.open("log", os.O_RDWR | os.O_APPEND)
os.write(file, b"before"), os.mkdir("before")
sync = threading.Thread(target=os.fsync, args=[os.open(sys.argv[1], os.O_RDONLY)])
sync.start()
if sys.argv[2] == "simulated":
    time.sleep(0.5)
else:
    while open(f"/proc/self/task/{sync.native_id}/stat").read().split()[2] != "t":
        time.sleep(0.001)
os.write(file, b" during"), os.mkdir("during")
print("written", flush=True)
sync.join()
"""
SYNCED = [("log", {"log": b"before", "before": False}), (".", {"log": b"", "before": False})]


async def written_during_a_sync(hosts, synced):
    host = hosts.hosts["n1"]
    host.write("data/log", "")
    await host.settle()
    await host.disk_fault(DiskFault(kind="slow", extra_ns=10**9))
    host.run(python(DURING_A_SYNC, synced, "simulated"))
    host.disk.power_loss(None)
    return tree(host.data)


@pytest.mark.parametrize(("synced", "left"), SYNCED)
def test_a_simulated_sync_stores_nothing_from_after_its_beginning(synced: str, left: dict) -> None:
    """Neither bytes nor names."""
    assert simulated(written_during_a_sync, synced) == left


@pytest.mark.parametrize(("synced", "left"), [*SYNCED, ("log", None)])
def test_a_slow_mounted_sync_stores_nothing_from_after_its_beginning(
    require, tmp_path: Path, synced: str, left: dict | None
) -> None:
    """If the program is killed in it (None), it stores nothing at all."""
    require("fuse", "mounts the disk")
    with PowerDisk(tmp_path / "source", tmp_path / "mount", name_rule="ext4") as disk:
        (disk.mount / "log").touch()
        disk.settle()
        disk.fault(DeviceFault("slow", amount=10**12))
        command = python(DURING_A_SYNC, synced, "mounted")
        with subprocess.Popen(command, cwd=disk.mount, stdout=subprocess.PIPE) as program:
            assert program.stdout.readline() == b"written\n"
            disk.heal() if left else program.kill()
        disk.power_loss()

        assert tree(disk.mount) == (left or {"log": b""})


async def under_faults(hosts):
    host, answers = hosts.hosts["n1"], []
    code = """
    import errno, os, time
    file, began = os.open("file", os.O_WRONLY | os.O_CREAT), time.monotonic()
    try:
        print(os.write(file, bytes(100)), os.fsync(file) or round(time.monotonic() - began))
    except OSError as error:
        print(errno.errorcode[error.errno])
    """
    await host.limit_disk(40)
    answers.append(await output(host, python(code)))
    for fault in (
        DiskFault(kind="full"),
        DiskFault(kind="slow", extra_ns=3 * 10**9),
        DiskFault(kind="eio"),
    ):
        await host.disk_heal()
        await host.disk_fault(fault)
        answers.append(await output(host, python(code)))
    return answers


def test_a_simulated_disk_can_be_small_full_slow_and_failing() -> None:
    """The program sees a short write, ENOSPC, a slow fsync and EIO."""
    assert simulated(under_faults) == ["40 0", "ENOSPC", "100 3", "EIO"]


async def crashed(hosts, crash):
    host = hosts.hosts["n1"]
    host.write("data/log", "")
    await host.settle()
    host.arm(crash)
    code = (
        "import os\nfile = os.open('log', os.O_WRONLY)\nfor n in b'123': os.write(file, "
        "bytes([n])), os.fsync(file)"
    )
    await host.launch(python(code), user="", environment={}, ended=lambda *_: None)
    return await host.wait(5), (host.data / "log").read_text()


@pytest.mark.parametrize(
    ("crash", "left"),
    [
        (DiskCrash("write", number=2), "1"),
        (DiskCrash("write", number=2, after=True), "12"),
        (DiskCrash("fsync", number=2, power=True), "1"),
        (DiskCrash("fsync", number=2, after=True, power=True), "12"),
    ],
)
def test_a_program_crashes_at_its_nth_operation(crash: DiskCrash, left: str) -> None:
    """Before or after the operation, with or without a power loss."""
    assert simulated(crashed, crash) == (-9, left)


async def struck_in_a_synchronous_write(hosts, crash):
    host = hosts.hosts["n1"]
    host.write("data/log", "")
    await host.settle()
    host.arm(crash)
    code = "import os; os.write(os.open('log', os.O_WRONLY | os.O_DSYNC), b'1')"
    await host.launch(python(code), user="", environment={}, ended=lambda *_: None)
    await host.wait(5)
    seen = await output(host, ["cat", "log"])
    host.disk.power_loss(None)
    return seen, (host.data / "log").read_text()


@pytest.mark.parametrize(
    ("crash", "left"),
    [
        (DiskCrash("write", after=True), "1"),
        (DiskCrash("fsync"), "1"),
        (DiskCrash("fsync", power=True), ""),
    ],
)
def test_a_kill_does_not_part_a_synchronous_write_from_its_sync(
    crash: DiskCrash, left: str
) -> None:
    """What the next program reads of it survives a power loss. One in the middle of the write takes
    it.
    """
    assert simulated(struck_in_a_synchronous_write, crash) == (left, left)
