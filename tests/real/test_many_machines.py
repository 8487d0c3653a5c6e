"""Searches on the workers of a dask scheduler: the same results as on one machine, whatever happens
to workers.
"""

from __future__ import annotations

import json
import os
import re
import select
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, redirect_stdout, suppress
from copy import copy
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
from checkout_copy import copy_source

from reprise.commands.campaign.search.dask_pool import dask_pool
from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit
from reprise.harness.scenario import Scenario

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("containers")]

ROOT = Path(__file__).parents[2]
TIMEOUT_S = 120.0
"""How long anything may take on a busy machine."""


class Machines:
    """A scheduler on loopback, and workers with any code. All end with the stack."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self._folder, self._stack = folder, stack
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        self.address = f"tcp://127.0.0.1:{port}"
        self._start("scheduler", "--port", str(port), "--no-dashboard", ready="Scheduler at")

    def worker(self, code: Path = ROOT, launcher: Sequence[str] = ()) -> subprocess.Popen[bytes]:
        """Start a worker that runs the packages in `code`."""
        options = ("--nthreads", "1", "--no-nanny", "--no-dashboard")
        return self._start(
            "worker", self.address, *options, code=code, launcher=launcher, ready="Registered to"
        )

    def _start(
        self,
        what: str,
        *arguments: str,
        ready: str,
        code: Path = ROOT,
        launcher: Sequence[str] = (),
    ) -> subprocess.Popen[bytes]:
        log = self._folder / f"{len(list(self._folder.glob('*.log')))}.log"
        with log.open("wb") as file:
            process = subprocess.Popen(
                [
                    *launcher,
                    sys.executable,
                    "-P",
                    "-m",
                    "dask",
                    what,
                    *arguments,
                    "--host",
                    "127.0.0.1",
                ],
                cwd=self._folder,
                env={**os.environ, "PYTHONPATH": f"{code}/src", "TMPDIR": str(self._folder)},
                stderr=file,
            )
        self._stack.callback(process.wait)
        self._stack.callback(process.kill)
        end_s = time.monotonic() + TIMEOUT_S
        while ready not in log.read_text():
            assert process.poll() is None, log.read_text()
            assert time.monotonic() < end_s, log.read_text()
            select.select([], [], [], 0.05)
        return process


@pytest.fixture(scope="module")
def _scheduler(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
    folder = tmp_path_factory.mktemp("machines")
    copy_source(folder / "other")
    with (folder / "other" / "harness" / "version.py").open("a") as file:
        file.write("# changed\n")
    with ExitStack() as stack:
        made = Machines(folder, stack)
        made.worker(folder / "other")
        yield made


@pytest.fixture
def machines(_scheduler: Machines) -> Iterator[Machines]:
    """A scheduler with one worker, in whose code a comment differs. Further workers end with the
    test.
    """
    with ExitStack() as stack:
        own = copy(_scheduler)
        own._stack = stack
        yield own


def reprise(folder: Path, *arguments: str) -> subprocess.Popen[str]:
    """A command in a session of its own, so that it can be interrupted as from a terminal."""
    return subprocess.Popen(
        [sys.executable, "-P", "-m", "reprise.commands.cli", *arguments],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": f"{ROOT}/src"},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )


def here(*arguments: str) -> Any:
    """What the command prints when this process runs it."""
    with redirect_stdout(StringIO()) as output:
        main([*arguments, "--jobs", "1", "--quiet"])
    return json.loads(output.getvalue().splitlines()[-1])


def without_times(found: dict[str, Any]) -> dict[str, Any]:
    """The JSON of a search without times and paths."""
    for cause in found["causes"]:
        del cause["run"]
    found["thin"].pop("budget", None)  # estimated from the time that the seeds took
    other = ("started", "wall_s", "cpu_s", "command", "run", "report", "coverage")
    return {name: value for name, value in found.items() if name not in other}


def test_a_night_uses_the_workers_and_is_refused_by_other_code(
    tmp_path: Path, machines: Machines
) -> None:
    """With other code alone no seed runs, and the entry's error is one line that says why."""
    plan = tmp_path / "plan.toml"
    plan.write_text('name = "far"\n[[entries]]\nname = "one"\nsearch = "set"\nbudget = "1s"\n')
    with reprise(
        tmp_path, "nightly", str(plan), "--json", "--scheduler", machines.address
    ) as night:
        printed, _ = night.communicate(timeout=TIMEOUT_S)

    [entry] = json.loads(printed.splitlines()[-1])["entries"]
    assert (entry["grade"], entry["runs"]) == ("error", [])
    assert entry["words"].startswith(f"no worker of {machines.address} can be used: its code is ")


def test_a_killed_worker_loses_no_seed_and_other_code_gets_none(
    tmp_path: Path, machines: Machines
) -> None:
    """The totals over all seeds are those of one process; the worker with other code is
    named once.
    """
    killed = machines.worker()
    machines.worker()
    search = ("search", "set", "--nodes", "3", "--time-limit", "1", "--seeds", "24", "--keep-going")
    search = (*search, "--json", "--store", str(tmp_path))
    with reprise(tmp_path, *search, "--scheduler", machines.address) as far:
        assert far.stderr is not None
        printed = []
        while not printed or not re.match("searching set: [1-9]", printed[-1]):
            printed.append(next(far.stderr))
        killed.kill()
        found, rest = far.communicate(timeout=TIMEOUT_S)

    assert far.returncode == Exit.VALID
    assert without_times(json.loads(found.splitlines()[-1])) == without_times(here(*search))
    lines = [line for line in "".join([*printed, rest]).splitlines() if "searching" not in line]
    assert len(lines) == 1, lines
    assert "is not used: its code is" in lines[0]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_an_embedded_cluster_ends_with_its_search(tmp_path: Path, number: signal.Signals) -> None:
    """Ctrl-C reaches the workers too: the search still prints its results, and nothing else."""
    search = ("search", "set", "--budget", "1h", "--scheduler", "local", "--jobs", "2")
    with reprise(tmp_path, *search) as command:
        assert command.stdout is not None
        assert command.stderr is not None
        try:
            lines = (line for line in command.stderr if not line.startswith("searching set: 0"))
            assert next(lines).startswith("searching set")
            os.killpg(command.pid, signal.SIGINT) if number == signal.SIGINT else command.kill()
            ready, _, _ = select.select([command.stdout], [], [], TIMEOUT_S)
            assert ready, "somebody still holds the pipe"
            output, errors = command.communicate(timeout=TIMEOUT_S)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(command.pid, signal.SIGKILL)

    if number == signal.SIGINT:
        assert command.returncode == Exit.INTERRUPTED
        assert output.splitlines()[0].endswith("; interrupted")
        assert all(line.startswith("searching set") for line in errors.splitlines()), errors


SERVER = """#!{python} -S
import socket, sys
total = 0
listener = socket.create_server((sys.argv[1], 7000))
while True:
    with listener.accept()[0] as client:
        if amount := client.recv(64):
            total += {factor} * int(amount)
            client.send(b"%d" % total)
"""
SYSTEM = """
import socket
from pathlib import Path
from reprise import System

BUILD = Path(__file__).parent / "build"

class Client:
    def __init__(self, node):
        self.address = (node.address, node.port)

    def increment(self, amount):
        with socket.create_connection(self.address) as connection:
            connection.send(b"%d" % amount)
            return int(connection.recv(64))

    def count(self):
        return self.increment(0)

class Tally(System):
    port = 7000

    def command(self, node):
        return [BUILD / "tally", node.address]

    def client(self, node):
        return Client(node)
"""
PREPARE = """
    def prepare(self, node):
        if not (BUILD / "formatted").exists():
            node.run([BUILD / "format"])
"""


def program(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    file.chmod(0o755)


def build(project: Path, *, broken: bool) -> None:
    """Write a counter; a `broken` one loses all increments."""
    program(project / "build/tally", SERVER.format(python=sys.executable, factor=int(not broken)))
    program(project / "build/format", "#!/bin/sh\n")
    (project / "tally.py").write_text(SYSTEM)


@pytest.fixture
def project(tmp_path: Path, require: Callable[[str, str], str]) -> Path:
    """A project with a broken build."""
    require("namespaces", "gives a worker other files")
    require("fuse", "mounts the disks of nodes")
    build(tmp_path / "team", broken=True)
    return tmp_path / "team"


def seeing(folder: Path, place: Path) -> list[str]:
    """The launcher of a worker that has `folder` at `place`."""
    return ["unshare", "-m", "sh", "-c", f'mount --bind {folder} {place} && exec "$@"', "sh"]


def search_tally(project: Path, machines: Machines, world: str) -> tuple[int, str]:
    words = f"search counter --system ../tally.py --world {world} --nemesis none --time-limit 1"
    (project / "ci").mkdir(exist_ok=True)
    with reprise(
        project / "ci", *words.split(), "--seeds", "1", "--scheduler", machines.address
    ) as far:
        output = "".join(far.communicate(timeout=TIMEOUT_S))
    return far.returncode, output


def test_a_worker_with_an_older_build_runs_ours(project: Path, machines: Machines) -> None:
    """It needs no root for that, keeps its own files, and has forgotten ours in the next search."""
    build(old := project.with_name("old"), broken=False)
    before = (old / "build/tally").read_text()
    user = ["unshare", "--user", "--map-user=1000", "--map-group=1000"]
    machines.worker(launcher=[*seeing(old, project), *user])

    code, output = search_tally(project, machines, "sim")
    assert code == 1, output
    assert "does not count" not in output
    assert (old / "build/tally").read_text() == before
    build(project, broken=False)
    code, output = search_tally(project, machines, "sim")
    assert code == 0, output


def test_a_worker_without_the_project_gets_it(project: Path, machines: Machines) -> None:
    """It also gets a module that nothing names, and a program that only its own run shows to be
    needed; the stored run has all.
    """
    (project / "build/formatted").mkdir()
    (project / "build/factor1.py").write_text("FACTOR = 0")
    server = SERVER.format(python=sys.executable, factor="plugin.FACTOR")
    loading = "plugin = __import__(f'factor{1}')\ntotal = 0"
    program(project / "build/tally", server.replace("total = 0", loading))
    (project / "tally.py").write_text(SYSTEM + PREPARE)
    (empty := project.with_name("empty")).mkdir()
    machines.worker(launcher=seeing(empty, project))
    code, output = search_tally(project, machines, "local")

    assert code == 1, output
    assert f"is repeated: its executable {project}/build/format is missing" in output
    assert {path.name for path in project.glob("ci/store/latest/project/build/*")} == {
        "factor1.py",
        "format",
        "tally",
    }
    assert [*empty.iterdir()] == []


def test_what_is_not_sent_is_compared(
    project: Path, machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One worker has another program on its PATH, and one another key. Both are named."""
    old, ours, theirs = (project.with_name(name) for name in ("old", "ours", "theirs"))
    build(ours, broken=True)
    build(theirs, broken=False)
    system = SYSTEM.replace(
        'BUILD / "tally", node.address', '"env", "tally", node.address, "a.key"'
    )
    (project / "tally.py").write_text(system)
    (project / "a.key").write_text("dummy")
    shutil.copytree(project, old)
    (old / "a.key").write_text("another dummy")
    monkeypatch.setenv("PATH", f"{ours}/build", prepend=":")
    machines.worker(launcher=["env", f"PATH={theirs}/build:{os.environ['PATH']}"])
    machines.worker(launcher=seeing(old, project))
    code, output = search_tally(project, machines, "sim")

    assert code == 254, output
    assert re.search(r"its program tally is \w+, here it is [^(]+\(tcp://127", output)
    assert re.search(r"a\.key, which cannot be sent, is \w+, here it is [^(]+\(tcp://127", output)


def test_a_worker_that_joins_late_gets_the_project(project: Path, machines: Machines) -> None:
    """It takes over from one that is lost."""
    build(old := project.with_name("old"), broken=False)
    first, tally = machines.worker(), project / "build/tally"
    scenario = Scenario(
        workload="counter", system=str(project / "tally.py"), world="local", nodes=1
    )
    with dask_pool(machines.address, 1, print, scenario) as pool:
        first.kill()
        first.wait()
        machines.worker(launcher=seeing(old, project))

        assert pool.submit(Path.read_text, tally).result(TIMEOUT_S) == tally.read_text()
