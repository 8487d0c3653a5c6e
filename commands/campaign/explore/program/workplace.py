"""The folder in which one worker of ``reprise explore --run`` runs the user's steps: it prepares
the data there, records the program, lays out the image of a crash state, and runs the check.
`StepEnding` says how a step has ended.

Programs store whole paths in their files, so the folder has the same path for every worker and
every image. Each worker mounts a file system in memory there that only it can see.
"""

from __future__ import annotations

import fcntl
import os
import re
import resource
import signal
import subprocess
import tempfile
import time
import tty
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import msgspec

from reprise.cluster.error_line import (
    error_and_crash,
    rough_line,
    without_particulars,
)
from reprise.cluster.ledger import legible
from reprise.cluster.masking.active_masks import masked
from reprise.cluster.worlds.disks.crash_images.image_files import remove
from reprise.cluster.worlds.disks.crash_images.losses import CrashImage
from reprise.cluster.worlds.disks.crash_images.reused_folder import ReusedFolder
from reprise.cluster.worlds.disks.recorded_operations import NO_FAULT, FileRecording, WriteFault
from reprise.cluster.worlds.disks.recording import stacks
from reprise.cluster.worlds.disks.recording.accesses import AccessWatch
from reprise.cluster.worlds.disks.recording.allocation import punch
from reprise.cluster.worlds.disks.recording.calls import CallRecorder
from reprise.cluster.worlds.disks.recording.files import RecordedFiles
from reprise.cluster.worlds.disks.recording.python_start.sitecustomize import answer_signals
from reprise.cluster.worlds.disks.recording.tracer import install_filter
from reprise.cluster.worlds.linux import abi, linux_calls
from reprise.cluster.worlds.linux.orphans import adopt_orphans, kill_children
from reprise.cluster.worlds.platforms import why_no_ptrace
from reprise.commands.campaign.explore.program.steps import Commands, Forks, ProgramStep, become
from reprise.commands.campaign.explore.symptom import Symptom, shortened
from reprise.harness.checkers.signature import signed_error
from reprise.harness.errors import UserMistake

_PLAIN_PATH = re.compile(r"[\w./-]+", re.ASCII)
_PREFIX = "reprise-explore-"
_LOG_BYTES, _TRIM_S = 1 << 16, 0.02
"""How much of the end of a step's log is kept, and how often the rest is dropped."""
_OUR_NAMES = ("data", "output", "tracebacks")
_PLAIN_TERMINAL = {"TERM": "dumb", "NO_COLOR": "1", "PAGER": "cat"}
"""A program that has a terminal must neither colour its output nor wait for a key."""


class StepEnding(msgspec.Struct, frozen=True):
    """How a step has ended. `code` is negative for a signal, and None after `limit_s`."""

    code: int | None
    log: str
    limit_s: float

    @property
    def symptom(self) -> Symptom | None:
        """What has gone wrong, if anything."""
        if self.code == 0:
            return None
        if self.code is None:
            return Symptom(f"no end within {self.limit_s:.0f} s", "no end", hang_s=self.limit_s)
        how = f"exit code {self.code}"
        if self.code < 0:
            how = f"ended by signal {-self.code} ({signal.strsignal(-self.code) or 'unknown'})"
        line, crash = error_and_crash(self.log)
        if not (rough := without_particulars(rough_line(line, crash))):
            return Symptom(how, how)
        message = shortened(line) if self.code > 0 else f"{how}: {shortened(line)}"
        error, location = crash or (line, "")
        if error.startswith("AssertionError"):
            location = ""  # that is the verdict of the check, and no crash
        # Some checks tell their failures apart by exit codes alone.
        lead = "" if self.code == 1 else f"{how}: "
        return Symptom(
            message,
            lead + signed_error(error),
            rough_message=lead + rough,
            place=location,
        )

    @property
    def lacks_a_call(self) -> bool:
        """Whether it may have failed at a mode of fallocate, which only a traced step has."""
        return bool(self.code) and "operation not supported" in self.log.lower()

    def require(self, mistake: str) -> None:
        """Raise UserMistake with this message if the step has failed."""
        if symptom := self.symptom:
            raise UserMistake(f"{mistake}: {symptom.text}")


def new_work_folder(wanted: str = "") -> str:
    """Make the folder for workers: `wanted` if that is possible, else a new one."""
    if _PLAIN_PATH.fullmatch(wanted) and Path(wanted).name.startswith(_PREFIX):
        with suppress(OSError):
            Path(wanted).mkdir(0o700)
            return wanted
    parent = os.path.realpath(tempfile.gettempdir())
    return tempfile.mkdtemp(prefix=_PREFIX, dir=parent if _PLAIN_PATH.fullmatch(parent) else "/tmp")  # noqa: S108


def make_private(work_folder: str) -> None:
    """Mount memory at `work_folder`, for this process and its children only. Raises OSError."""
    try:
        abi.call("unshare", abi.NEW_MOUNTS)
    except PermissionError:
        abi.stand_for(os.getuid(), os.getgid())
        abi.call("unshare", abi.NEW_MOUNTS)
    abi.mount("none", "/", flags=abi.RECURSIVE | abi.PRIVATE)
    abi.mount("reprise-explore", work_folder, "tmpfs", options="mode=0700")


def copy_into(folder: str | Path, *paths: str | Path) -> None:
    """Copy files and folders. Unlike shutil, cp keeps holes and hard links."""
    subprocess.run(["cp", "-a", *paths, folder], check=True)


class Workplace:
    """The files below the work folder: ``data``, ``output``, and what steps put beside them."""

    def __init__(self, work_folder: str) -> None:
        self.work_folder, self.data = work_folder, f"{work_folder}/data"
        self._images = ReusedFolder(self.data)
        self._child, self._log = 0, -1
        self._starter: Commands | Forks | None = None
        self._started: tuple[ProgramStep, bool] | None = None
        """The step of the starter, and whether that is a check."""
        self._owns_children = False

    def own_all_children(self) -> None:
        """From now on each child of this process belongs to a step, and so does each daemon."""
        adopt_orphans()
        self._owns_children = True

    def lay_out(self, image: CrashImage, beside: Path | None = None) -> None:
        """Let ``data`` hold `image`, with nothing around it but files of the folder `beside`."""
        for path in self._beside():
            remove(path)
        if beside is not None and beside.exists():
            copy_into(self.work_folder, *beside.iterdir())
        self._images.lay_out(image)

    def save_beside(self, folder: Path) -> None:
        """Copy what lies beside ``data``, if anything, to a new `folder`."""
        if paths := self._beside():
            folder.mkdir()
            copy_into(folder, *paths)

    def shown(self, path: str) -> str:
        """Return `path` as the user would write it."""
        return legible(path.replace(self.data, "{data}").replace(self.work_folder, "{data}/.."))

    def kill_step(self, *, only_children: bool = False) -> None:
        """Kill the step that runs, with its children."""
        if self._child:
            # At first it has no group.
            for kill in (os.killpg,) if only_children else (os.killpg, os.kill):
                with suppress(ProcessLookupError, PermissionError):
                    kill(self._child, signal.SIGKILL)

    def close(self) -> None:
        """End all processes."""
        self.kill_step()
        self._end_starter()
        self._images.close()
        if self._owns_children:
            kill_children()

    def carry_out(
        self, step: ProgramStep, limit_s: float, output: bytes | None = None
    ) -> StepEnding:
        """Run a step on ``data``; a check gets the `output`."""
        if output is not None:
            Path(self.work_folder, "output").write_bytes(output)
        log, key = self._new_log(), (step, output is not None)
        if self._starter is None or key != self._started:
            self._end_starter()
            self._started = key
            self._starter = (
                Commands(step, self.work_folder, log)
                if isinstance(step, str)
                else Forks(step, self.work_folder, log, is_check=output is not None)
            )
        starter, end_s = self._starter, time.monotonic() + limit_s
        # SIGTERM ends the worker, which can only kill a step whose process it has noted.
        before = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        try:
            self._child = starter.start()
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, before)
        while not (ended := starter.has_ended(_TRIM_S)) and time.monotonic() < end_s:
            self._trim_log()
        self.kill_step(only_children=ended)
        code, self._child = starter.exit_code(), 0
        if self._owns_children and isinstance(starter, Commands):  # `Forks` has done it
            kill_children()
        return StepEnding(code if ended else None, self._tail() if code else "", limit_s)

    def watch(
        self,
        step: ProgramStep,
        limit_s: float,
        output: bytes | None = None,
        undone: Collection[str] = (),
    ) -> tuple[StepEnding, AccessWatch]:
        """Do the same, more slowly, and also return what the step has used.

        Its listings of folders are as if the files `undone` had not been made or removed.
        """
        if output is not None:
            Path(self.work_folder, "output").write_bytes(output)
        seen, log = AccessWatch(self.work_folder, undone), self._new_log()
        text = [] if output is None else [output.decode(errors="replace")]

        def start(be_traced: Callable[[], None]) -> None:
            become(step, self.work_folder, (log, log), {}, be_traced, *text)

        return self._trace(seen, start, limit_s), seen

    def record(
        self,
        step: ProgramStep,
        file: str,
        limit_s: float,
        *,
        printed: bytes = b"",
        fault: WriteFault = NO_FAULT,
    ) -> tuple[FileRecording, StepEnding]:
        """Run a step on ``data``, and record it with its bytes in `file`. Raises TooLong.

        `printed` is the output of an earlier run.
        """
        with ExitStack() as undo:
            data = undo.enter_context(Path(file).open("wb"))
            limits = undo.enter_context(_many_descriptors())
            files = RecordedFiles(self.data, data)
            undo.callback(files.close)
            if printed:
                files.add("output", None, printed)
            files.scan()
            tracebacks = f"{self.work_folder}/tracebacks"
            taken = stacks.Stacks(tracebacks, begun=not fault.number)
            undo.callback(taken.close)
            terminal, log = undo.enter_context(_terminal()), self._new_log()
            name = os.ttyname(terminal)
            calls = CallRecorder(files, taken, terminal=name, fault=fault, filtered=True)
            python = stacks.python_environment(tracebacks, os.environ.get("PYTHONPATH", ""))

            def start(be_traced: Callable[[], None]) -> None:
                def first() -> None:
                    resource.setrlimit(resource.RLIMIT_NOFILE, limits)
                    if not isinstance(step, str):
                        answer_signals(python[stacks.ORDER])
                    be_traced()

                become(step, self.work_folder, (terminal, log), python | _PLAIN_TERMINAL, first)

            data.flush()
            ending = self._trace(calls, start, limit_s)
            return calls.recording(file), ending

    def _trace(
        self,
        calls: CallRecorder | AccessWatch,
        start: Callable[[Callable[[], None]], None],
        limit_s: float,
    ) -> StepEnding:
        """Fork, and `start` a step in the child. That calls its argument just before the step."""
        late, end_s = False, time.monotonic() + limit_s
        traced, may_begin = os.pipe()

        def be_traced() -> None:
            os.close(may_begin)
            if not os.read(traced, 1):
                os._exit(1)
            install_filter(calls.filter, stacks.python_descriptor())

        def keep_limits(*_: object) -> None:
            nonlocal late
            self._trim_log()
            if late := time.monotonic() >= end_s:
                self.kill_step()

        if not (pid := os.fork()):
            start(be_traced)
        self._child = pid
        os.close(traced)
        signal.signal(signal.SIGALRM, keep_limits)
        signal.setitimer(signal.ITIMER_REAL, _TRIM_S, _TRIM_S)
        try:
            try:
                calls.tracer.attach(pid)
            except OSError as error:
                raise UserMistake(
                    "--run cannot be recorded: "
                    f"this machine does not allow ptrace ({error.strerror}): {why_no_ptrace()}"
                ) from None
            os.write(may_begin, b".")
            code = calls.tracer.run(pid)
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
            os.close(may_begin)
            self.kill_step()
            calls.tracer.kill_all()
            self._child = 0
        return StepEnding(None if late else code, self._tail(), limit_s)

    def _end_starter(self) -> None:
        if isinstance(self._starter, Forks):
            self._starter.close()
        self._starter = None

    def _beside(self) -> list[str]:
        return [
            entry.path for entry in os.scandir(self.work_folder) if entry.name not in _OUR_NAMES
        ]

    def _trim_log(self) -> None:
        if (dropped := os.fstat(self._log).st_size - _LOG_BYTES) > 0:
            punch(self._log, 0, dropped)

    def _new_log(self) -> int:
        if self._log < 0:
            self._log = linux_calls.memfd_create("log")
            fcntl.fcntl(self._log, fcntl.F_SETFL, os.O_APPEND)
        os.ftruncate(self._log, 0)
        return self._log

    def _tail(self) -> str:
        """Return the end of the log, with a path that is the same in every exploration."""
        size = os.fstat(self._log).st_size
        text = os.pread(self._log, _LOG_BYTES, max(0, size - _LOG_BYTES)).decode(errors="replace")
        return masked(text.replace(self.data, "{data}"))


@contextmanager
def _terminal() -> Iterator[int]:
    """Yield a terminal. Programs do not buffer what they write to one beyond a line."""
    ends = os.openpty()
    try:
        tty.setraw(ends[1])
        yield ends[1]
    finally:
        for end in ends:
            os.close(end)


@contextmanager
def _many_descriptors() -> Iterator[tuple[int, int]]:
    """Let the recorder keep every file open; yield the limits that the program is to have."""
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
    try:
        yield limits
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
