"""Each hook of a system that never returns ends at a limit, and the message names it."""

from __future__ import annotations

import asyncio
import inspect
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from unittest.mock import Mock

import pytest

from reprise.cluster import long_waits
from reprise.cluster.systems.system import System
from reprise.cluster.trace import Repaired
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.namespaces.hosts import IsolatedHosts
from reprise.cluster.worlds.linux import watchdog
from reprise.cluster.worlds.real_time import timeline
from reprise.cluster.worlds.run_settings import RunSettings
from reprise.cluster.worlds.system import hooks, readiness
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
HOOKS = [
    name for name, _ in inspect.getmembers(System, inspect.isfunction) if not name.startswith("_")
]
SECOND_NS = 10**9


@pytest.fixture(autouse=True)
def _machine(require) -> None:
    require("fuse", "mounts the disks")
    require("namespaces", "hold the nodes")


@pytest.fixture
def released(monkeypatch) -> Iterator[threading.Event]:
    """Make all limits short. Hooks hang until the test is over."""
    for module in (hooks, readiness):
        monkeypatch.setattr(module, "slowness", lambda: 1)
    monkeypatch.setattr(hooks, "LEAST_S", 0)
    monkeypatch.setattr(hooks, "CANCEL_S", 0.2)
    monkeypatch.setattr(readiness, "READY_TIMEOUT_S", 0.2)
    monkeypatch.setattr(timeline, "UNHURRIED", 0.2)
    monkeypatch.setattr(watchdog, "_BLOCKING_S", 0.1)
    over = threading.Event()
    yield over
    over.set()


class Idle(System):
    """It starts at once, but exits if its disk has the file ``refuse``."""

    port, ready_timeout_s, timeout_s, failover_timeout_s = 7000, 0.2, 0.2, 1.0

    def command(self, node):
        return ["sh", "-c", "test ! -e refuse && exec sleep 600"]

    async def ready(self, node):
        pass

    def client(self, node):
        return object()

    def remove_member(self, node, members):
        pass

    def save_backup(self, node, path):
        path.write_text("all data")


async def until(condition):
    async with asyncio.timeout(30):
        while not (value := condition()):  # noqa: ASYNC110 - it is polled
            await asyncio.sleep(0.02)
    return value


async def nothing_more(world):
    return ""


async def restart_all(world):
    for node in world.nodes:
        await world.kill(node)
    await world.launch(world.nodes)


async def refuse_to_start(world):
    world.begin(RunSettings(), Mock(needs={}))
    await world.kill("n1")
    (world.places()[0].data / "refuse").touch()
    await world.launch(["n1"])
    repairs = await until(lambda: [event for event in world.trace() if isinstance(event, Repaired)])
    return repairs[0].error


async def leave_and_join(world):
    if await world.remove_member("n1", SECOND_NS // 2):
        await world.launch(["n1"])
    async with asyncio.timeout(30):
        while "fails" not in (reason := (await world.not_ready(["n1"]))["n1"]):  # noqa: ASYNC110
            await asyncio.sleep(0.02)
    return reason


async def save_backup(world):
    return await world.save_backup("n1", 0)


async def restore_backup(world):
    await world.save_backup("n1", 0)
    for node in world.nodes:
        await world.kill(node)
    await world.restore_backup("n1", 0, as_new=False)


async def make_client(world):
    await world.client_methods()


WAYS = {
    "prepare": (nothing_more, "prepare of n1 has not returned within 1 s; .* ready_timeout_s=0.4"),
    "command": (nothing_more, "command of n1 has not returned within"),
    "launcher": (nothing_more, "launcher of n1 has not returned within"),
    "environment": (nothing_more, "environment of n1 has not returned within"),
    "after_start": (nothing_more, "n1 was not ready .*after_start has not returned"),
    "ready": (nothing_more, "n1 was not ready .*ready has not returned within 0.2 s"),
    "setup": (nothing_more, "setup has not returned within 1 s; .* -o ready_timeout_s=0.4"),
    "leader": (nothing_more, r"waiting for the first leader \(leader has not returned within"),
    "client": (make_client, "the system's client was not ready after 0.2 s"),
    "recover": (restart_all, "recover has not returned within 1 s"),
    "repair": (refuse_to_start, "repair has not returned within 0.2 s"),
    "remove_member": (leave_and_join, "remove_member has not returned within 0.2 s"),
    "add_member": (leave_and_join, "add_member has not returned within 0.2 s"),
    "promote_member": (leave_and_join, "promote_member has not returned within 0.2 s"),
    "save_backup": (save_backup, "save_backup has not returned within 1 s"),
    "restore_backup": (restore_backup, "restore_backup has not returned within 1 s"),
}
"""Hook -> what calls it after the first start, and what the user then reads."""


def outcome(folder: Path, steps, nodes=("n1", "n2"), **methods) -> str:
    """Return the error of a run of `Idle` with these `methods`, or else what `steps` return."""
    system = type("Hanging", (Idle,), methods)()
    world = SystemWorld(system, nodes, hosts=IsolatedHosts(nodes, folder), folder=folder)
    results = []

    async def run():
        try:
            await world.up()
            results.append(await steps(world))
        finally:
            await world.down()

    try:
        world.run(run())
    except WorldFailed as failure:
        return str(failure)
    return results[0]


def test_the_table_has_every_hook():
    """So a new hook fails until it has a limit and a name."""
    assert sorted(WAYS) == HOOKS


@pytest.mark.long("runs", gate=["repair"])
@pytest.mark.parametrize("name", WAYS)
def test_a_hook_that_hangs_is_named_at_its_limit(tmp_path, released, monkeypatch, capsys, name):
    """That is the error of the run, the reason why a node does not serve, or a line of progress."""
    monkeypatch.setattr(long_waits, "LONG_S", 0.8)
    steps, expected = WAYS[name]

    def hang(*_):
        released.wait()

    hang.__name__ = name
    message = outcome(tmp_path, steps, **{name: hang})

    assert re.search(expected, capsys.readouterr().err if name == "leader" else message)


async def awaits(*_):
    await asyncio.Event().wait()


async def blocks_the_loop(*_):
    while True:
        with suppress(Exception):
            time.sleep(600)  # noqa: ASYNC251 - that is the mistake


async def ignores_cancellation(*_):
    while True:
        with suppress(BaseException):
            await asyncio.sleep(600)


@pytest.mark.long("runs", gate=["blocks_the_loop"])
@pytest.mark.parametrize("hook", [awaits, blocks_the_loop, ignores_cancellation])
@pytest.mark.usefixtures("released")
def test_a_coroutine_ends_however_it_hangs(tmp_path, hook):
    """A timeout of asyncio would end only the first."""
    assert "setup has not returned within" in outcome(tmp_path, nothing_more, setup=hook)


@pytest.mark.long("runs")
@pytest.mark.usefixtures("released")
def test_an_operation_that_blocks_the_event_loop_is_named(tmp_path):
    """No fault could be undone meanwhile, so it would wait for ever."""

    async def read(world):
        await world.connect("n2").invoke("read", [], SECOND_NS // 5)

    client = type("Client", (), {"read": blocks_the_loop})
    message = outcome(tmp_path, read, client=lambda *_: client())

    assert message.startswith("the client's read at n2 has not returned within")


@pytest.mark.long("runs")
@pytest.mark.usefixtures("released")
def test_slow_hooks_pass_although_they_take_longer_than_a_start(tmp_path):
    """Nodes are prepared in turn, and each has the whole limit."""

    def slow(*_):
        time.sleep(0.4)

    assert outcome(tmp_path, nothing_more, ("n1", "n2", "n3"), prepare=slow, setup=slow) == ""


STUCK = """
import asyncio, ctypes, pathlib, runpy, time
class Stuck(runpy.run_path({example!r})["RaftStore"]):
    nodes, ready_timeout_s = 1, 3
    async def setup(self, nodes):
        {line}
"""


def stuck_system(folder: Path, line: str) -> list[str]:
    file, example = folder / "stuck.py", str(ROOT / "examples/raft_store/system.py")
    file.write_text(STUCK.format(example=example, line=line))
    return [f"--system={file}", f"--store={folder / 'store'}", "--quiet"]


@pytest.mark.long("runs", gate=["run --world sim-await*"])
@pytest.mark.parametrize(
    ("command", "line"),
    [
        ("run --world sim", "await asyncio.sleep(3600)"),
        ("run --world sim", "time.sleep(3600)"),
        ("run", "await asyncio.sleep(3600)"),
        ("explore", "await asyncio.sleep(3600)"),
    ],
)
def test_a_command_names_the_hook_and_keeps_the_logs(tmp_path, monkeypatch, capsys, command, line):
    """It also says how to raise the limit."""
    monkeypatch.setattr(hooks, "LEAST_S", 0)
    monkeypatch.setattr(hooks, "STARTS", 1)
    words = ["--phase=load"] if command == "explore" else ["register"]

    assert main([*command.split(), *words, *stuck_system(tmp_path, line)]) == Exit.INTERNAL
    errors = capsys.readouterr().err
    assert re.search("setup has not returned within .* give -o ready_timeout_s=", errors)
    assert Path(errors.rpartition("logs of all nodes: ")[2].strip(), "n1/node.log").exists()


@pytest.mark.long("runs")
def test_a_command_of_a_description_in_toml_has_the_limit_of_its_hook(tmp_path, released, capsys):
    """The command is ended with the run."""
    file = tmp_path / "stuck.toml"
    file.write_text(
        '[system]\ncommand = ["sleep", "600"]\nport = 7000\nclient = ["cat"]\n'
        'ready_timeout_s = 0.2\nprepare = [["sleep", "600"]]\n'
    )

    assert main(["run", "register", f"--system={file}", f"--store={tmp_path}"]) == Exit.INTERNAL
    assert "prepare of n1 has not returned within 1 s" in capsys.readouterr().err


IN_C = (
    "lock, take = ctypes.create_string_buffer(64), ctypes.CDLL(None).pthread_mutex_lock; "
    "take(lock); take(lock)"
)


@pytest.mark.long("proofs")
@pytest.mark.parametrize("line", ["await asyncio.sleep(3600)", IN_C], ids=["awaits", "in C"])
def test_ctrl_c_during_a_setup_keeps_the_logs(tmp_path, line):
    """It ends the command in time, even in a call that no signal ends."""
    mark = tmp_path / "waits"
    words = stuck_system(tmp_path, f"pathlib.Path({str(mark)!r}).touch(); {line}")
    command = [sys.executable, "-m", "reprise.commands.cli", "run", "register", *words]
    with subprocess.Popen(command, cwd=ROOT, stderr=subprocess.PIPE, text=True) as run:
        try:
            asyncio.run(until(mark.exists))
            time.sleep(0.1)  # the rest of its line
            run.send_signal(signal.SIGINT)
            errors = run.communicate(timeout=15)[1]
        finally:
            run.kill()

    assert run.returncode == Exit.INTERRUPTED
    assert ("does not return" if line == IN_C else "logs of all nodes: ") in errors
    assert [*tmp_path.glob("store/*/*/nodes/n1/node.log")]
