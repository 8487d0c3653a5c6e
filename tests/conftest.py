"""What all tests share: needs that a machine may lack, and the rule that under CI nothing may be
skipped.

A test that needs more than Python asks for it by name through the `require` fixture and is skipped,
visibly and with the reason, where it is missing. With REPRISE_REQUIRE=all in the environment every
skip is a failure.
"""

from __future__ import annotations

import gc
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Generator, Iterator
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

from reprise.cluster.node_names import name_services

# The same inputs in every run, and no failure because the machine is busy.
settings.register_profile(
    "reprise",
    derandomize=True,
    database=None,
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
)
settings.load_profile("reprise")

for _number in (signal.SIGINT, signal.SIGHUP):
    # In the background both are ignored, and processes that tests start and interrupt would inherit
    # that.
    if signal.getsignal(_number) is signal.SIG_IGN:
        signal.signal(_number, lambda *_: None)

# Commands in the output begin with the program as it was called, here with that of the checkout.
os.environ.pop("REPRISE_CALLED_AS", None)

# The tests start thousands of processes. Without cached bytecode each of them compiles its modules
# again.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
sys.dont_write_bytecode = False

# Tests make their base image from Debian's packages, and never ask a registry.
os.environ["REPRISE_NO_PULL"] = "1"

# Tests leave nothing in the user's own cache. Theirs stays, so that images are unpacked only once.
os.environ["XDG_CACHE_HOME"] = f"{tempfile.gettempdir()}/reprise-test-cache-{os.geteuid()}"

# After each import of numpy the threads of OpenBLAS would spin before they go to sleep.
os.environ.setdefault("OPENBLAS_THREAD_TIMEOUT", "4")

gc.set_threshold(20_000)  # as the command line does

REQUIRE_ALL = os.environ.get("REPRISE_REQUIRE") == "all"
_WAITED_OUT = re.compile(r'"waited_out":\s*\{\s*"([^"]+)')


def _program(name: str) -> Callable[[], str | None]:
    return lambda: shutil.which(name)


def _exists(path: str) -> Callable[[], str | None]:
    return lambda: path if Path(path).exists() else None


def _mysql() -> str | None:
    from reprise.cluster.worlds.system.programs import which  # noqa: PLC0415 - few tests need it

    return which("mysqld")  # not MariaDB's link of this name


def _cargo() -> str | None:
    """Find a cargo that has the `rust-version` of examples/raft_rs. Debian's may be too old."""
    if not (program := shutil.which("cargo")):
        return None
    said = subprocess.run([program, "--version"], capture_output=True, text=True, check=False)
    version = re.match(r"cargo 1\.(\d+)", said.stdout)
    return program if version and int(version[1]) >= 100 else None


def _fuse() -> str | None:
    return shutil.which("fusermount3") if Path("/dev/fuse").exists() else None


def _namespaces() -> str | None:
    programs = ("ip", "iptables", "nft", "nsenter", "tc")
    return shutil.which("ip") if os.geteuid() == 0 and all(map(shutil.which, programs)) else None


def _loop(program: str) -> Callable[[], str | None]:
    able = os.geteuid() == 0 and Path("/dev/loop-control").exists()
    return lambda: shutil.which(program) if able else None


def _compose(*, is_first: bool) -> Callable[[], str | None]:
    """Find Compose 1, or a later one. Both may be on the PATH, under one name."""

    def found() -> str | None:
        folders = [*os.get_exec_path(), "/usr/libexec/docker/cli-plugins"]
        for program in filter(
            None, (shutil.which("docker-compose", path=folder) for folder in folders)
        ):
            version = subprocess.check_output([program, "version", "--short"], text=True)
            if version.startswith("1.") == is_first:
                return program
        return None

    return found


NEEDS: dict[str, Callable[[], str | None]] = {
    "antithesis": _exists(f"{os.environ.get('TMPDIR', '/tmp')}/reprise-test-libraries/antithesis"),
    "beanstalkd": _program("beanstalkd"),
    "cargo": _cargo,
    "chromium": _program("chromium"),
    "compose": _program("docker-compose"),
    "compose 1": _compose(is_first=True),
    "compose 2": _compose(is_first=False),
    "dash": _program("dash"),
    "docker": _program("docker"),
    "etcd": _program("etcd"),
    "etcdctl": _program("etcdctl"),
    "ext4": _loop("mkfs.ext4"),
    "firefox": _program("firefox-esr"),
    "fuse": _fuse,
    "gdb": _program("gdb"),
    "git-lfs": _program("git-lfs"),
    "kvrocks": _program("kvrocks"),
    "mariadb": _program("mariadbd"),
    "mongodb": _program("mongod"),
    "mysql": _mysql,
    "namespaces": _namespaces,
    "nats": _program("nats-server"),
    "postgresql": _program("pg_ctlcluster"),
    "rabbitmq": _program("rabbitmq-server"),
    "redis": _program("redis-server"),
    "tarantool": _program("tarantool"),
    "valkey": _program("valkey-server"),
    "vault": _program("vault"),
    "xfs": _loop("mkfs.xfs"),
    "zookeeper": _exists("/usr/share/java/zookeeper.jar"),
}
"""Name of a need -> where it is found, or None."""


@pytest.fixture(scope="session")
def require() -> Callable[[str, str], str]:
    """``require("chromium", "draws the report")``: the path of the program, or a skip with that
    reason.
    """

    def found(need: str, reason: str) -> str:
        where = NEEDS[need]()
        if where is None:
            pytest.skip(f"{need} is missing: it {reason}")
        return where

    return found


@pytest.fixture(scope="session")
def thorough() -> bool:
    """Whether a test takes many seeds in place of a few: it does in
    ``tests/power/test_many_seeds.py``.
    """
    return False


@pytest.fixture(autouse=True)
def _no_files_in_the_catalogues() -> Iterator[None]:
    """Forget workloads and nemeses that a test has added from a file."""
    yield
    extensions = sys.modules.get("reprise.commands.campaign.project.extensions")
    if extensions is not None:
        for table in (extensions.NEMESES, extensions.WORKLOADS, extensions.ON_SYSTEMS):
            for name in filter(extensions.is_file, list(table)):
                del table[name]
        extensions._FILES.clear()


@pytest.fixture(autouse=True)
def _no_pass_waits_out_a_timeout(request: pytest.FixtureRequest) -> Iterator[None]:
    """Fail a test of real processes whose stored runs have passed only after such a wait."""
    is_judged = request.node.get_closest_marker("real") and "tmp_path" in request.fixturenames
    folder = request.getfixturevalue("tmp_path") if is_judged else None
    yield
    if folder and not request.node.get_closest_marker("waits_out"):
        # No deeper, since the disks of the nodes may still be mounted.
        files = [path for depth in range(5) for path in folder.glob("*/" * depth + "results.json")]
        waits = [found for file in files for found in _WAITED_OUT.findall(_text_of(file))]
        assert not waits


def _text_of(file: Path) -> str:
    return file.read_text(errors="replace") if file.is_file() else ""


def pytest_collection_finish() -> None:
    """Keep the garbage collector from looking through modules and tests, which stay to the end."""
    gc.collect()
    gc.freeze()


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: object) -> object:
    """Hand out tests by file, so that a module's fixtures are made once."""
    from scheduling import FileScheduling  # noqa: PLC0415 - needs xdist

    return FileScheduling(config, log)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Turn a skipped test into a failed one where everything is required."""
    report = yield
    if REQUIRE_ALL and report.skipped and not hasattr(report, "wasxfail"):
        _fail(report)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    """As above, for a module that skips itself while it is collected."""
    report = yield
    if REQUIRE_ALL and report.skipped:
        _fail(report)
    return report


def _fail(report: pytest.TestReport | pytest.CollectReport) -> None:
    reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else report.longrepr
    report.outcome = "failed"
    report.longrepr = f"REPRISE_REQUIRE=all allows no skip, but: {reason}"


@pytest.fixture(autouse=True)
def _usual_node_names() -> None:
    """An earlier test may have loaded a compose file."""
    name_services({})
