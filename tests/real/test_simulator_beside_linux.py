"""Small programs that use files print the same on Linux and in the simulator."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from beside_linux import on_both, printed
from simulator_lab import output, python, simulated

from reprise.cluster.worlds.hosts.namespaces.hosts import IsolatedHosts

pytestmark = [pytest.mark.slow, pytest.mark.real]

PROGRAMS = {
    "an open that fails does not truncate": (
        """
os.close(made("a")), os.close(made("locked")), os.chmod("locked", 0o444), drop_capabilities()
for flags in (os.O_WRONLY, os.O_RDONLY):
    attempt(os.open, "locked", flags | os.O_TRUNC)
attempt(os.truncate, "locked", 0)
attempt(os.open, "a", os.O_WRONLY | os.O_TRUNC | os.O_DIRECTORY)
resource.setrlimit(resource.RLIMIT_NOFILE, (3, 3))
attempt(os.open, "a", os.O_WRONLY | os.O_TRUNC)
attempt(lambda: checked(libc.creat(b"a", 0o644)))
print(os.stat("a").st_size, os.stat("locked").st_size)
""",
        "EACCES EACCES EACCES ENOTDIR EMFILE EMFILE 7 7",
    ),
    "an open that succeeds does": (
        """
for name in "abc":
    made(name)
os.write(checked(libc.creat(b"a", 0o600)), b"1")
os.write(os.open("b", os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_APPEND), b"22")
os.open("c", os.O_RDONLY | os.O_TRUNC)
print(*(os.stat(name).st_size for name in "abc"), oct(os.stat("a").st_mode))
""",
        "1 2 0 0o100644",
    ),
    "a program that runs cannot be truncated": (
        """
shutil.copy("/bin/cat", "cat")
with subprocess.Popen("./cat", stdin=subprocess.PIPE):
    for flags in (os.O_WRONLY, os.O_RDONLY):
        attempt(os.open, "cat", flags | os.O_TRUNC)
    attempt(os.truncate, "cat", 0)
""",
        "ETXTBSY ETXTBSY ETXTBSY",
    ),
    "msync checks its arguments": (
        """
at = libc.mmap(None, 3 * 4096, 3, mmap.MAP_SHARED, made("a", bytes(3 * 4096)), ctypes.c_long(0))
def msync(offset, length, flags):
    attempt(lambda: checked(libc.msync(ctypes.c_void_p(at + offset), length, flags)))
msync(0, 1, 4), msync(1, 1, 4), msync(0, 1, 4 | 1), msync(0, 1, 4 | 8), msync(0, 1, 4 | 2)
libc.munmap(ctypes.c_void_p(at + 4096), 4096)
msync(0, 3 * 4096, 4), msync(0, 4097, 4), msync(4096, 0, 4), msync(0, 4096, 1)
""",
        "ok EINVAL EINVAL EINVAL ok ENOMEM ENOMEM ok ok",
    ),
    "a removed file that is open stays the same file": (
        """
os.mkdir("folder"), made("other")
files = [made("removed"), made("replaced"), os.open("folder", os.O_RDONLY)]
before = [os.fstat(file) for file in files]
os.unlink("removed"), os.rename("other", "replaced"), os.rmdir("folder")
for _ in ("at once", "when that is durable"):
    for file, old in zip(files, before):
        for new in (os.fstat(file), os.stat(f"/proc/self/fd/{file}")):
            same = os.path.samestat(old, new) and abs(old.st_mtime - new.st_mtime) < 600
            print(new.st_nlink if same else "another", end="")
    os.fsync(os.open(".", os.O_RDONLY))
""",
        "000000000000",
    ),
    "writes check their offsets and flags": (
        """
file, appending = made("a"), os.open("a", os.O_WRONLY | os.O_APPEND)
attempt(os.pwrite, file, b"x", -1)
attempt(os.pwritev, file, [b"x"], -2, os.RWF_DSYNC)
attempt(os.pwritev, file, [b"x"], 0, 1 << 20)
attempt(os.pwritev, file, [b"1"], -1, os.RWF_DSYNC | os.RWF_SYNC)
attempt(os.pwritev, file, [b"2"], 0, os.RWF_APPEND)
attempt(os.pwrite, appending, b"3", 0)
print(open("a").read())
""",
        "EINVAL EINVAL ENOTSUP ok ok ok content123",
    ),
    "the kernel has one id for the boot and another for each read": (
        """
read = lambda name: open(f"/proc/sys/kernel/random/{name}").read()
file = os.open("/proc/sys/kernel/random/uuid", os.O_RDONLY)
ids = [read("uuid"), read("uuid"), read("boot_id"), read("boot_id")]
ids += [os.lseek(file, 0, 0) or os.read(file, 99).decode() for _ in range(2)]
print(len({*ids}), {uuid.UUID(one[:-1]).version for one in ids}, int(read("poolsize")) > 0)
""",
        "5 {4} True",
    ),
}


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_program_prints_the_same_on_linux_and_in_the_simulator(name: str, tmp_path: Path) -> None:
    """The expected text shows that the program has reached what it is about."""
    code, expected = PROGRAMS[name]

    assert on_both(code, tmp_path) == (expected, expected)


IN_MEMORY = "import os; print(os.fstat(os.memfd_create('a')))"
REMOVED = "import os; file = open('a', 'w'); os.unlink('a'); print(os.fstat(file.fileno()))"


@pytest.mark.parametrize("code", [IN_MEMORY, REMOVED], ids=["memfd", "removed"])
def test_a_file_without_a_name_shows_nothing_of_the_real_machine(code: str) -> None:
    """Its identity and its times are those of the simulation."""
    first, again = (simulated(printed, python(code)) for _ in range(2))

    assert first == again
    assert "st_mtime=1800" in first


async def boot_ids(hosts):
    """Those of n1 at first, after a kill and after a power loss, and that of n2."""
    first, second = hosts.hosts["n1"], hosts.hosts["n2"]
    read = ["cat", "/proc/sys/kernel/random/boot_id"]
    ids = [await output(first, read)]
    for fault in (first.kill, first.lose_power):
        await first.launch(["sleep", "60"], user="", environment={}, ended=lambda *_: None)
        await fault()
        ids.append(await output(first, read))
    return [*ids, await output(second, read)]


async def real_boot_ids(folder: Path):
    hosts = IsolatedHosts(["n1", "n2"], folder)
    await hosts.open()
    try:
        return await boot_ids(hosts)
    finally:
        hosts.close()


@pytest.mark.long("simulator")
@pytest.mark.parametrize("world", ["sim", "local"])
def test_a_power_loss_is_a_new_boot_and_a_kill_is_not(require, tmp_path, world: str) -> None:
    """Each node has a boot id of its own."""
    if world == "sim":
        ids = simulated(boot_ids)
    else:
        require("namespaces", "makes the network of the nodes")
        require("fuse", "mounts their disks")
        ids = asyncio.run(real_boot_ids(tmp_path))

    assert ids[0] == ids[1]
    assert len({*ids}) == 3
