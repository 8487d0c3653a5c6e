"""Hosts in their own namespaces, with real programs: network, kills and pauses, disks, clocks,
limits and cleanup.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.namespaces.hosts import IsolatedHost, IsolatedHosts
from reprise.cluster.worlds.world import DiskCrash, Limits

pytestmark = [pytest.mark.real, pytest.mark.slow]

PORT = 7000
SERVER = f"""
import os, socket, sys, time
listener = socket.create_server((sys.argv[1], {PORT}))
if os.fork() == 0:
    os.setsid()
    while True:
        open("beat", "w").write(str(time.monotonic()))
        time.sleep(0.01)
while True:
    connection, _ = listener.accept()
    connection.sendall(os.uname().nodename.encode())
    connection.close()
"""
"""Sends its host name to every client; a second process, in its own session, writes the time to a
file.
"""


@asynccontextmanager
async def opened(folder: Path, *nodes: str) -> AsyncIterator[IsolatedHosts]:
    hosts = IsolatedHosts(nodes, folder)
    await hosts.open()
    try:
        yield hosts
    finally:
        hosts.close()


def serve(host: IsolatedHost, ends: list[int]) -> None:
    command = [sys.executable, "-c", SERVER, host.address]
    host.start(command, ended=lambda code, _: ends.append(code))


def heard(host: IsolatedHost, timeout_s: float = 10) -> str:
    """What the server sends, or ``""`` if it is silent for so long or refuses."""
    try:
        with socket.create_connection((host.address, PORT), timeout=timeout_s) as connection:
            return connection.recv(64).decode()
    except OSError:
        return ""


def until(done: Callable[[], bool]) -> None:
    """Wait for another process."""
    deadline = time.monotonic() + 60
    while not done():
        assert time.monotonic() < deadline
        time.sleep(0.01)


@pytest.fixture(autouse=True)
def _needs(require: Callable[[str, str], str]) -> None:
    require("namespaces", "makes the network of the hosts")
    require("fuse", "mounts their disks")


def test_nodes_are_reached_cut_off_stopped_and_killed(tmp_path: Path) -> None:
    """Clients reach each node; a cut, a pause and a kill strike all processes of one node and of no
    other.
    """

    async def run() -> None:
        async with opened(tmp_path, "n1", "n2") as hosts:
            first, second = hosts.hosts.values()
            ends: list[int] = []
            for host in (first, second):
                serve(host, ends)
                until(lambda host=host: heard(host) == host.name)
            beat = first.data / "beat"

            hosts.network.cut_clients(["n1"])
            assert (heard(first, 0.3), heard(second)) == ("", "n2")
            hosts.network.heal()
            assert heard(first) == "n1"

            await first.pause()
            stopped = beat.read_text()
            assert (heard(first, 0.3), heard(second)) == ("", "n2")
            assert beat.read_text() == stopped
            await first.resume()
            assert heard(first) == "n1"

            await first.kill()
            stopped = beat.read_text()
            assert ends == [-9]
            assert (heard(first, 0.3), heard(second)) == ("", "n2")
            assert beat.read_text() == stopped
            assert await first.wait() == -9

    asyncio.run(run())
    assert (tmp_path / "nodes/n1/data/beat").exists()


def test_tcp_of_a_host_sends_again_soon_where_the_kernel_can(tmp_path: Path) -> None:
    """An older kernel keeps its own count of tries. The machine's settings stay."""
    setting = Path("/proc/sys/net/ipv4/tcp_retries2")
    before, can = setting.read_text(), setting.with_name("tcp_rto_max_ms").exists()

    async def main() -> None:
        async with opened(tmp_path, "n1") as hosts:
            tries = "255" if can else "15"
            await asyncio.to_thread(hosts.hosts["n1"].run, ["grep", "-x", tries, str(setting)])

    asyncio.run(main())
    assert setting.read_text() == before


def test_a_step_of_preparation_that_fails_shows_its_output(tmp_path: Path) -> None:
    """The error names host, command and exit code, and ends with the program's output; missing
    programs and slow ones too.
    """

    async def run() -> None:
        async with opened(tmp_path, "n1") as hosts:
            host = hosts.hosts["n1"]
            with pytest.raises(WorldFailed, match=r"n1: sh -c .*: exit code 3\nno such table"):
                host.run(["sh", "-c", "echo no such table; exit 3"])
            with pytest.raises(WorldFailed, match="no-such-db is not installed"):
                host.run(["no-such-db"])
            with pytest.raises(WorldFailed, match="still running after"):
                host.run(["sleep", "100"], timeout_s=0.2)
            host.run(
                ["sh", "-c", "echo $HOME $KIND > who; id -un >> who"],
                user="nobody",
                environment={"KIND": "x"},
            )
            assert (host.data / "who").read_text() == f"{host.data} x\nnobody\n"

    asyncio.run(run())


def test_a_user_runs_programs_from_a_folder_that_is_closed_to_it(tmp_path: Path) -> None:
    """A program in somebody's home directory is found, with what was installed beside it and with
    nothing else.
    """
    home = tmp_path / "home"
    for folder in ("db/bin", "db/share", "letters"):
        (home / folder).mkdir(parents=True)
    (home / "db/share/words").write_text("hello")
    program = home / "db/bin/mydb"
    program.write_text('#!/bin/sh\ncat "${0%/bin/*}/share/words" > said; ls "${0%/db/*}" >> said')
    program.chmod(0o755)
    home.chmod(0o700)

    async def run() -> None:
        async with opened(tmp_path, "n1") as hosts:
            host = hosts.hosts["n1"]
            path = {"PATH": f"{program.parent}:{os.environ['PATH']}"}
            for command in ("mydb", str(program)):
                host.run(["sh", "-c", command], user="nobody", environment=path)
                assert (host.data / "said").read_text() == "hellodb\n"
            host.run([str(program)], user="nobody")

    asyncio.run(run())


def test_a_user_runs_a_script_whose_interpreter_is_a_link_into_a_closed_folder(
    tmp_path: Path,
) -> None:
    """So is the Python of a virtual environment that root has made from a Python of its own."""
    for folder in ("home/bin", "venv/bin"):
        (tmp_path / folder).mkdir(parents=True)
    shutil.copy("/bin/sh", tmp_path / "home/bin/sh")
    (tmp_path / "venv/bin/sh").symlink_to(tmp_path / "home/bin/sh")
    program = tmp_path / "venv/bin/mydb"
    program.write_text(f"#!{tmp_path}/venv/bin/sh\necho hello > said")
    program.chmod(0o755)
    (tmp_path / "home").chmod(0o700)

    async def run() -> None:
        async with opened(tmp_path, "n1") as hosts:
            hosts.hosts["n1"].run([str(program)], user="nobody")
            assert (hosts.hosts["n1"].data / "said").read_text() == "hello\n"

    asyncio.run(run())


WRITER = """
import os
for name in ("synced", "later"):
    file = open(name, "w")
    file.write(name)
    file.flush()
    if name == "synced":
        os.fsync(file.fileno())
open("ready", "w")
import time; time.sleep(100)
"""


def test_a_power_loss_takes_what_was_not_synced(tmp_path: Path) -> None:
    """Files from before `settle` and fsynced files stay; others are lost."""

    async def run() -> None:
        async with opened(tmp_path, "n1") as hosts:
            host = hosts.hosts["n1"]
            host.run(["sh", "-c", "mkdir conf; echo x > conf/file"])
            await host.settle()
            host.start([sys.executable, "-c", WRITER], ended=lambda *_: None)
            until((host.data / "ready").exists)
            await host.lose_power()
            assert (await host.lost_work()).files == [("later", 0, 5)]
            assert sorted(path.name for path in host.data.rglob("*")) == ["conf", "file", "synced"]

    asyncio.run(run())


APPENDER = """
import os, sys, threading, time
def shout():
    while True:
        open("/proc/self/oom_score").read()
        os.write(1, b".")
threading.Thread(target=shout, daemon=True).start()
log = os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
for number in range(5):
    os.write(log, b"%d" % number)
    os.fsync(log)
    os.write(1, b"acknowledged %d\\n" % number)
os.rename("log", "full")
time.sleep(100)
"""
"""Appends five digits, each synced before it is acknowledged; a second thread is always busy."""


@pytest.mark.long("runs")
@pytest.mark.parametrize(
    ("crash", "files", "acknowledged"),
    [
        (DiskCrash("write", number=3), {"log": "01"}, 2),
        (DiskCrash("fsync", "l*", 3), {"log": "012"}, 2),
        (DiskCrash("fsync", "l*", 3, power=True), {"log": "01"}, 2),
        (DiskCrash("fsync", number=3, after=True, power=True), {"log": "012"}, 2),
        (DiskCrash("rename", "full", after=True, power=True), {"log": "01234"}, 5),
        (DiskCrash("rename", "full", after=True), {"full": "01234"}, 5),
    ],
)
def test_a_program_is_killed_at_an_operation(
    tmp_path: Path, crash: DiskCrash, files: dict[str, str], acknowledged: int
) -> None:
    """Nothing that follows the operation happens, and a power loss there takes exactly what was not
    synced.
    """

    async def run() -> None:
        async with opened(tmp_path, "n1") as hosts:
            host = hosts.hosts["n1"]
            ends: list[int] = []
            host.arm(crash)
            host.start([sys.executable, "-c", APPENDER], ended=lambda code, _: ends.append(code))
            assert await host.wait(60) == -9
            assert ends == [-9]
            assert [fired.crash for fired in host.fired_crashes] == [crash]
            assert {path.name: path.read_text() for path in host.data.iterdir()} == files
            assert host.log.read_text().count("acknowledged") == acknowledged

    asyncio.run(run())


REPLACER = """
import os, time
os.mkdir("in")
files = [open(name, "w", buffering=1) for name in ("in/db", "in/db.tmp")]
for file, text in zip(files, ("old", "new")):
    print(text, file=file)
os.rename("in/db.tmp", "in/db")
time.sleep(100)
"""


@pytest.mark.parametrize(
    ("after", "files"), [(False, {"db": "old\n", "db.tmp": "new\n"}), (True, {"db": "new\n"})]
)
def test_a_kill_at_a_rename_over_an_open_file_leaves_the_old_or_the_new(
    tmp_path: Path, after: bool, files: dict[str, str]
) -> None:
    """That is how ovsdb-server compacts its database."""

    async def run() -> None:
        async with opened(tmp_path, "n1") as hosts:
            host = hosts.hosts["n1"]
            host.arm(DiskCrash("rename", "in/db", after=after))
            host.start([sys.executable, "-c", REPLACER], ended=lambda *_: None)
            assert await host.wait(60) == -9
            assert {path.name: path.read_text() for path in host.data.glob("in/*")} == files

    asyncio.run(run())


@pytest.mark.long("runs")
@pytest.mark.parametrize(("record", "left"), [(100, 512), (1300, 512), (4096, 3584)])
def test_a_torn_write_keeps_only_its_first_sectors(tmp_path: Path, record: int, left: int) -> None:
    """Writes within one sector cannot tear, so the crash waits for one that spans two."""
    program = APPENDER.replace('b"%d" % number)', f'b"x" * {record})').replace("(5)", "(9)")

    async def run() -> None:
        async with opened(tmp_path, "n1") as hosts:
            host = hosts.hosts["n1"]
            host.arm(DiskCrash("write", after=True, power=True, torn=True))
            host.start([sys.executable, "-c", program], ended=lambda *_: None)
            assert await host.wait(60) == -9
            assert (host.data / "log").read_text() == "x" * left

    asyncio.run(run())


@pytest.mark.parametrize("flag", ["O_DSYNC", "O_SYNC"])
def test_a_synchronous_write_can_tear(tmp_path: Path, flag: str) -> None:
    """The write before it has returned, and stays whole."""
    program = (
        f"import os; log = os.open('log', os.O_WRONLY | os.O_CREAT | os.{flag}); "
        "os.write(log, b'a' * 4096); os.write(log, b'b' * 4096)"
    )

    async def run() -> None:
        async with opened(tmp_path, "n1") as hosts:
            host = hosts.hosts["n1"]
            host.arm(DiskCrash("write", number=2, after=True, power=True, torn=True))
            host.start([sys.executable, "-c", program], ended=lambda *_: None)
            assert await host.wait(60) == -9
            assert (host.data / "log").read_text() == "a" * 4096 + "b" * 3584

    asyncio.run(run())


def test_a_crash_that_is_disarmed_while_it_strikes_is_carried_out(tmp_path: Path) -> None:
    """The program would otherwise get an error of its disk that no fault explains."""
    is_held, is_disarmed = threading.Event(), threading.Event()

    async def run() -> None:
        async with opened(tmp_path, "n1") as hosts:
            host = hosts.hosts["n1"]
            next_held_operation, arm = host.disk.next_held_operation, host.disk.arm

            def late_strike():
                strike = next_held_operation()
                is_held.set()
                is_disarmed.wait(60)
                return strike

            def disarm(crash):
                strikes = arm(crash)
                is_disarmed.set()
                return strikes

            host.disk.next_held_operation = late_strike
            host.arm(DiskCrash("fsync"))
            host.start([sys.executable, "-c", APPENDER], ended=lambda *_: None)
            assert is_held.wait(60)
            host.disk.arm = disarm
            host.arm(None)
            assert host.killed_by is not None
            assert await host.wait(60) == -9

    asyncio.run(run())


CLOCKS = """
import os, time
if os.fork() == 0:
    loop = "while True: open('later', 'w').write(str(time.time())); time.sleep(.01)"
    os.execlp("python3", "python3", "-c", "import time\\n" + loop)
while True:
    with open("new", "w") as file:
        file.write(f"{time.time()} {time.monotonic()}")
    os.rename("new", "now")
    time.sleep(0.01)
"""


def test_wall_clocks_of_all_processes_jump_and_come_back(tmp_path: Path) -> None:
    """An hour ahead, for the program and for one that it has executed; monotonic time goes on as
    ever.
    """

    def error_s(file: Path) -> float:
        return float((file.read_text() or "0").split()[0]) - time.time()

    async def run() -> None:
        async with opened(tmp_path, "n1") as hosts:
            host = hosts.hosts["n1"]
            await host.set_realtime(3600 * 10**9, 0)
            began_s = time.monotonic()
            host.start([sys.executable, "-c", CLOCKS], ended=lambda *_: None)
            for name in ("now", "later"):
                file = host.data / name
                while not (file.exists() and 3590 < error_s(file) < 3610):
                    assert await host.wait(0.01) is None
            assert began_s < float((host.data / "now").read_text().split()[1]) < time.monotonic()
            await host.set_realtime(0, 0)
            until(lambda: abs(error_s(host.data / "now")) < 5)

    asyncio.run(run())


def test_limits_hold_for_running_and_for_new_programs(tmp_path: Path) -> None:
    """A program that exceeds the memory limit is killed; open files are limited from the start."""

    async def run() -> None:
        async with opened(tmp_path, "n1") as hosts:
            host = hosts.hosts["n1"]
            wait = "import os, time\nwhile not os.path.exists('limited'): time.sleep(0.01)"
            grow = f"{wait}\nwhile True: b'x' * (1 << 28)"
            host.start([sys.executable, "-c", grow], ended=lambda *_: None)
            await host.limit(Limits(memory_bytes=64 << 20, open_files=99))
            (host.data / "limited").touch()
            assert await host.wait(60) == -9
            host.start(["sh", "-c", "ulimit -n > files"], ended=lambda *_: None)
            assert await host.wait(60) == 0
            assert (host.data / "files").read_text() == "99\n"

    asyncio.run(run())


KILLED = """
import asyncio, os, signal, sys
from pathlib import Path
from reprise.cluster.worlds.hosts.namespaces.hosts import IsolatedHosts
async def main():
    hosts = IsolatedHosts(["n1"], Path(sys.argv[1]))
    await hosts.open()
    hosts.hosts["n1"].run(["sh", "-c", "id -un; touch mine"], user="nobody")
    assert hosts.hosts["n1"].log.read_text() == "nobody\\n"
    hosts.network.cut_clients(["n1"])
    hosts.hosts["n1"].start(["sh", "-c", "sleep 12345 & sleep 12345"], ended=print)
    print(os.readlink("/proc/thread-self/ns/net"), flush=True)
    os.kill(os.getpid(), signal.SIGKILL)
asyncio.run(main())
"""


ROOT = str(Path(__file__).parents[2])
UNPRIVILEGED = ["unshare", "--user", "--map-root-user", "--net", "--mount"]


@pytest.mark.long("runs")
@pytest.mark.parametrize("prefix", [[], UNPRIVILEGED], ids=["root", "user-namespace"])
def test_nothing_outlives_a_killed_harness(tmp_path: Path, prefix: list[str]) -> None:
    """After ``kill -9`` of the harness no process, mount or network namespace of it is left, with
    root and without.
    """
    killed = subprocess.run(
        [*prefix, sys.executable, "-c", KILLED, str(tmp_path)],
        env={**os.environ, "PYTHONPATH": f"{ROOT}/src"},
        stdout=subprocess.PIPE,
        text=True,
        check=False,
    )
    assert killed.returncode == -9
    network = killed.stdout.strip()
    assert network.startswith("net:[")

    deadline = time.monotonic() + 60
    while left := leftovers(tmp_path, network):
        assert time.monotonic() < deadline, left
        time.sleep(0.02)


def leftovers(folder: Path, network: str) -> list[str]:
    """Mounts below `folder`, and processes that name it or are in the network."""
    found = [line for line in Path("/proc/mounts").read_text().splitlines() if str(folder) in line]
    for process in Path("/proc").glob("[0-9]*"):
        try:
            command = (process / "cmdline").read_bytes().replace(b"\0", b" ").decode()
            if str(folder) in command or str((process / "ns/net").readlink()) == network:
                found.append(command)
        except OSError:
            continue
    return found
