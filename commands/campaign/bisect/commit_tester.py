"""Test one commit for ``reprise bisect``: check it out in a temporary clone, build it, and start
the process that repeats the failing run there. The result says whether the commit has the bug.
"""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

import msgspec

from reprise.cluster.masking.mask import STARS, Secrets
from reprise.cluster.python_path import hidden_python_path
from reprise.cluster.systems.secrets_around import secrets_around
from reprise.cluster.worlds.masked_folder import masking
from reprise.commands.campaign.bisect.clone import Clone
from reprise.commands.campaign.bisect.commit_runs import (
    ANSWER_FILE,
    CommitRequest,
    list_kept_variables,
)
from reprise.commands.campaign.bisect.history import History
from reprise.commands.campaign.bisect.overlay import Overlay
from reprise.commands.campaign.bisect.overlay_builds import BuildEnd, OverlayBuilds
from reprise.commands.campaign.bisect.rules import mark_of
from reprise.commands.campaign.bisect.todays_build import secrets_of_build
from reprise.commands.campaign.bisect.todays_files import TodaysFiles
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.commands.campaign.run.guarded_shell import guarded_shell
from reprise.harness.errors import UserMistake
from reprise.harness.git import own_environment
from reprise.harness.records.bisection import Runs, TestedCommit

_CUT_OFFS_MAX: Final = 2
_TRIES: Final = 3
"""A build or a process of runs that is killed, as for lack of memory, is started so often."""
_KILLED: Final = (-signal.SIGKILL, 128 + signal.SIGKILL)
_CLEANUP_S: Final = 20.0
"""How long an interrupted run may take to undo its faults."""


class CommitTester(msgspec.Struct, kw_only=True):
    """Tests the commits of `clone` until `end_s` of the monotonic clock, with `work` in a process
    for each.
    """

    clone: Clone
    work: Callable[[str], None]
    request: CommitRequest
    original: Path
    """The folder of the project in the user's checkout."""
    build_folder: Path
    """In the clone."""
    logs: Path
    end_s: float
    kept: list[str] | None = None
    """The variables that today's system lists as no secrets, once they are known."""
    made: dict[str, Runs] = {}
    """The runs so far, by commit and question. They are not made again."""

    def test(self, commit: str, clean_needed: int | None) -> TestedCommit:
        """See `commands.campaign.bisect.bisection.TestCommit`. Raises OutOfTime."""
        log = self.logs / f"{commit[:12]}.log"
        key = commit if clean_needed else f"rate of {commit}"
        earlier = self.made.get(key, Runs())
        request = msgspec.structs.replace(self.request, clean_needed=clean_needed, earlier=earlier)
        if not request.is_answered_by(earlier):
            if time.monotonic() >= self.end_s:
                raise OutOfTime
            self._go_on(commit, key, request, log)
        runs = self.made[key]
        if clean_needed is None:
            self.request = msgspec.structs.replace(
                self.request,
                distinct=runs.other_causes,
                runs_per_useful_run=runs.runs_per_useful_run,
            )
        return TestedCommit(
            commit=commit,
            subject=History(self.clone.folder).subject(commit),
            mark=mark_of(runs, clean_needed or 1, self.request.runs_per_useful_run) or "skip",
            runs=runs,
            log=str(log),
        )

    def masked(self, text: str) -> str:
        """Return `text` without the secrets of the user's checkout."""
        return self._secrets().mask().text(text)

    def _go_on(self, commit: str, key: str, request: CommitRequest, log: Path) -> None:
        """Build and run `commit`. One that hangs must not use up the time of every night."""
        log.write_bytes(b"")
        try:
            if problem := self._check_out(commit, log) or self._build(commit, log):
                self.made[key] = Runs(error=problem)
            else:
                self._make_runs(key, request, log)
        except OutOfTime:
            runs = self.made.setdefault(key, request.earlier)
            runs.cut_offs += runs.total == request.earlier.total
            if runs.cut_offs == _CUT_OFFS_MAX:
                runs.error = "its build or its next run takes longer than the time for bisecting"
            raise

    def _check_out(self, commit: str, log: Path) -> str:
        """Check `commit` out. Return why that is not possible, if it is not."""
        try:
            self.clone.check_out(commit)
        except UserMistake as error:  # the remote may have lost an old file
            message = re.sub(r"(?<=://)[^\s/]+(?=@)", STARS, f"{error}\n")  # a token of the remote
            log.write_text(self.masked(message), encoding="utf-8")
            return "git cannot get all its files"
        self.build_folder.mkdir(parents=True, exist_ok=True)
        return ""

    def _build(self, commit: str, log: Path) -> str:
        """Make the commit ready to run. Return why it cannot run, if it cannot."""
        return ""

    def _make_runs(self, key: str, request: CommitRequest, log: Path) -> None:
        """Add them to `made`, also if they are cut off."""
        for _ in range(_TRIES):
            self._answer.write_bytes(b"")  # an early Ctrl-C must not find that of another commit
            try:
                exit_code = self._ask(self.work, request, log, self._as_commit)
            finally:
                answer = self._answer.read_bytes()
                runs = msgspec.json.decode(answer, type=Runs) if answer else request.earlier
                runs.error = self.masked(runs.error)
                self.made[key] = runs
            if request.is_answered_by(runs):
                return
            request = msgspec.structs.replace(request, earlier=runs)
        ending = "was killed" if exit_code in _KILLED else f"ended with exit code {exit_code}"
        runs.error = f"the process of its runs {ending}, {_TRIES} times"

    @property
    def _answer(self) -> Path:
        folder = self.clone.scratch / "exchange"
        folder.mkdir(mode=0o711, exist_ok=True)
        return folder / ANSWER_FILE

    def _as_commit(self, command: Sequence[str]) -> Sequence[str]:
        """Return what runs `command` so that it sees the files of the commit."""
        return command

    def _ask(
        self,
        work: Callable[[str], None],
        request: CommitRequest,
        log: Path,
        wrapped: Callable[[Sequence[str]], Sequence[str]] = list,
    ) -> int:
        """Do `work` in a new process, which may write an `_answer`; return its exit code."""
        file = self._answer.with_name("request.json")
        file.write_bytes(msgspec.json.encode(request))
        code = f"from {work.__module__} import {work.__name__} as work; work({str(file)!r})"
        restore = (
            "from reprise.cluster.python_path import restore_python_path; restore_python_path()"
        )
        with hidden_python_path():
            command = wrapped([sys.executable, "-P", "-c", f"{restore}; {code}"])
            return self._call(command, log, self._secrets())

    def _secrets(self) -> Secrets:
        return secrets_around(self.original, kept=self.kept or ())

    def _call(self, command: Sequence[str], log: Path, secrets: Secrets) -> int:
        """Run `command` and return its exit code. Raises OutOfTime."""
        with (
            masking(log.parent, secrets, [log.name]),
            log.open("ab") as output,
            subprocess.Popen(
                command,
                cwd=self.build_folder,
                env=own_environment(),
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                start_new_session=True,
            ) as process,
        ):
            try:
                return process.wait(max(0.0, self.end_s - time.monotonic()))
            except subprocess.TimeoutExpired:
                raise OutOfTime from None
            finally:
                if process.returncode is None:
                    _end(process)


class SystemTester(CommitTester, kw_only=True):
    """Also builds each commit, and gives it the files that come from today."""

    today: TodaysFiles
    build: str
    root: Path
    """The folder that stands for `original` in or around the clone."""
    beside: Collection[str]
    """The files of the project that lie outside the repository."""
    overlay: Overlay | None
    on_exposure: Callable[[], None]
    """Is called when a build may change, or has changed, something outside an overlay."""
    overlay_builds: OverlayBuilds | None = None
    build_began_ns: int = 0
    must_install: bool | None = None
    """See `SystemCommitRequest`. It is known after the first commit, which is the bad one."""

    def test(self, commit: str, clean_needed: int | None) -> TestedCommit:
        """See `CommitTester.test`."""
        tested = super().test(commit, clean_needed)
        if self.must_install is None:
            self.must_install = tested.runs.is_installed
        return tested

    def _make_runs(self, key: str, request: CommitRequest, log: Path) -> None:
        of_build = {"build_began_ns": self.build_began_ns, "must_install": bool(self.must_install)}
        super()._make_runs(key, msgspec.structs.replace(request, **of_build), log)

    def _secrets(self) -> Secrets:
        return secrets_of_build(self.build, self.original, self.kept or ())

    def _build(self, commit: str, log: Path) -> str:
        if self.kept is None:
            self.kept = self._kept_today(log)
        if self.overlay is None:
            self._add_todays_files(self.beside, {})
        for _ in range(_TRIES):
            if (end := self._try_build(commit, log)).exit_code not in _KILLED:
                break
        if end.obstacle or end.exit_code:
            return end.obstacle or "it does not build"
        self._add_todays_files(self.today.if_missing, self.today.rules)
        return ""

    def _try_build(self, commit: str, log: Path) -> BuildEnd:
        self.build_began_ns = log.stat().st_ctime_ns  # files get their times from a coarser clock
        if not self.build:
            if self.overlay:
                self.overlay.reset()
            return BuildEnd(0)
        command = guarded_shell(self.build)
        call = partial(self._call, log=log, secrets=self._secrets())
        if self.overlay is None:
            self.on_exposure()
            return BuildEnd(call(command))
        self.overlay_builds = self.overlay_builds or OverlayBuilds(
            self.overlay, self.clone.original, self._here, self.on_exposure
        )
        return self.overlay_builds.build(command, call, partial(self._check_out, commit, log))

    def _as_commit(self, command: Sequence[str]) -> Sequence[str]:
        if self.overlay is None:
            return command
        return self.overlay.for_runs(command, self._here, self._answer.parent)

    @property
    def _here(self) -> Path:
        return self.clone.original / self.build_folder.relative_to(self.clone.folder)

    def _add_todays_files(self, if_missing: Collection[str], always: Mapping[str, str]) -> None:
        missing = {name: name for name in if_missing if not os.path.lexists(self.root / name)}
        for name, target_name in [*missing.items(), *always.items()]:
            source, target = self.original / name, self.root / target_name
            # A link of the commit may lead to the user's own files.
            if source.is_file() and target.parent.resolve().is_relative_to(self.clone.scratch):
                target.parent.mkdir(parents=True, exist_ok=True)
                target.unlink(missing_ok=True)
                shutil.copy(source, target)

    def _kept_today(self, log: Path) -> list[str]:
        """A commit's own system may load only after its build, or never."""
        request = msgspec.structs.replace(self.request, root=str(self.original))
        self._answer.write_bytes(b"")
        self._ask(list_kept_variables, request, log)
        return msgspec.json.decode(self._answer.read_bytes() or b"[]", type=list[str])


def _end(process: subprocess.Popen[bytes]) -> None:
    try:
        with suppress(subprocess.TimeoutExpired, ProcessLookupError):
            os.killpg(process.pid, signal.SIGTERM)
            process.wait(_CLEANUP_S)
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
