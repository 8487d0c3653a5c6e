"""Lets a stopped run of the long tier go on: records each pass, and leaves it out next time.

A pass is a file in pytest's cache, written as soon as the test has ended. It names the code by a
hash of the files that git does not ignore, and of the version of Python.
"""

import hashlib
import json
import subprocess
import sys
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import pytest


def deselect(
    config: pytest.Config, items: list[pytest.Item], is_unwanted: Callable[[pytest.Item], bool]
) -> set[pytest.Item]:
    """Remove the unwanted tests from `items`, and return them."""
    unwanted = set(filter(is_unwanted, items))
    items[:] = [item for item in items if item not in unwanted]
    config.hook.pytest_deselected(items=list(unwanted))
    return unwanted


def _files_of(root: Path) -> list[Path]:
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    try:
        names = subprocess.check_output(command, cwd=root, text=True, stderr=subprocess.DEVNULL)
    except (OSError, subprocess.CalledProcessError):
        return []
    return [root / name for name in sorted(names.split("\0")) if (root / name).is_file()]


def _hash_of(files: list[Path]) -> str:
    if not files:
        return uuid.uuid4().hex  # without git the code is unknown, and equals no other
    digest = hashlib.sha256(sys.version.encode())
    for file in files:
        digest.update(bytes(file) + hashlib.sha256(file.read_bytes()).digest())
    return digest.hexdigest()


def _times_of(files: list[Path]) -> list[int] | None:
    try:
        return [file.stat().st_mtime_ns for file in files]
    except FileNotFoundError:
        return None


class Recorder:
    """The plug-in that reads and writes the passes. Under xdist only the controller has it."""

    def __init__(self, config: pytest.Config) -> None:
        self._folder = config.cache.mkdir("long-tier")
        self._files = _files_of(config.rootpath)
        self._times_ns = _times_of(self._files)
        self._code = _hash_of(self._files)
        self._passing: set[str] = set()

    def passes(self) -> dict[str, dict]:
        """Return for each test that has passed when it did, and whether on this code."""
        passes = {}
        for file in self._folder.iterdir():
            with suppress(ValueError):  # the writer was killed
                test, code, date = json.loads(file.read_bytes())
                passes[test] = {"is_current": code == self._code, "date": date}
        return passes

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Record a test whose setup, call and teardown have passed; forget any other."""
        test = report.nodeid
        file = self._folder / hashlib.sha256(test.encode()).hexdigest()
        if not report.passed:
            self._passing.discard(test)
            file.unlink(missing_ok=True)
        elif report.when == "call":
            self._passing.add(test)
        elif report.when == "teardown" and test in self._passing:
            is_unchanged = _times_of(self._files) == self._times_ns
            code = self._code if is_unchanged else "changed during the run"
            file.write_text(json.dumps([test, code, time.strftime("%Y-%m-%d %H:%M")]))


class Resuming:
    """The plug-in that leaves out what has passed, and says so in `notes`."""

    def __init__(self, config: pytest.Config, notes: list[str]) -> None:
        self._notes = notes
        if hasattr(config, "workerinput"):
            self._passes = config.workerinput["passes"]
        else:
            recorder = Recorder(config)
            config.pluginmanager.register(recorder)
            self._passes = recorder.passes()

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node) -> None:
        """Give all workers the same passes: one that replaces another must collect the same."""
        node.workerinput["passes"] = self._passes

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> None:
        """Leave out the passes of this code, and with ``--keep-passes`` all."""
        passes = {item: self._passes[item.nodeid] for item in items if item.nodeid in self._passes}
        current = {item for item, record in passes.items() if record["is_current"]}
        stale = passes.keys() - current
        if deselect(config, items, lambda item: item in current):
            self._notes.append(
                f"left out: {len(current)} that passed on this code; --cache-clear runs them again"
            )
        if stale and config.option.keep_passes:
            deselect(config, items, lambda item: item in stale)
            oldest = min(passes[item]["date"] for item in stale)
            self._notes.append(f"left out: {len(stale)} that passed on OTHER code, since {oldest}")
        elif stale:
            self._notes.append(
                f"not left out: {len(stale)} that passed on other code; see --keep-passes"
            )

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Succeed if no test is left because all have passed."""
        if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self._notes:
            session.exitstatus = pytest.ExitCode.OK
