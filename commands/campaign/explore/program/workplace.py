"""The folder in which one worker prepares, records and checks.

Programs store whole paths in their files, so the folder has the same path for every worker and
every image. Each worker mounts a file system in memory there that only it can see.
"""

from __future__ import annotations

import os
import re
import resource
import signal
import tempfile
import tty
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import msgspec

from cluster.worlds.host.crash_images.image_files import empty, write_image
from cluster.worlds.host.crash_images.losses import Image
from cluster.worlds.host.recording import stacks
from cluster.worlds.host.recording.calls import Calls
from cluster.worlds.host.recording.files import Files
from cluster.worlds.host.recording.operations import Recording
from cluster.worlds.host.recording.python_start.sitecustomize import answer_signals
from cluster.worlds.host.recording.tracer import install_filter
from cluster.worlds.lockstep import linux
from commands.campaign.explore.log_lines import last_error
from commands.campaign.explore.program.steps import Commands, Forks, Step, become
from harness.errors import UserMistake

_PLAIN_PATH = re.compile(r"[\w./-]+", re.ASCII)
_PREFIX = "reprise-explore-"
_LOG_BYTES = 1 << 16
_PLAIN_TERMINAL = {"TERM": "dumb", "NO_COLOR": "1", "PAGER": "cat"}
"""A program that has a terminal must neither colour its output nor wait for a key."""


class Ending(msgspec.Struct, frozen=True):
    """How a step has ended. `code` is negative for a signal, and None after `limit_s`."""

    code: int | None
    log: str
    limit_s: float

    @property
    def symptom(self) -> str:
        """What has gone wrong, in one line; ``""``: nothing."""
        if self.code == 0:
            return ""
        line = last_error(self.log)
        if self.code is None:
            return f"no end within {self.limit_s:.0f} s"
        if self.code > 0:
            return line or f"exit code {self.code}"
        name = signal.strsignal(-self.code) or "unknown"
        return f"ended by signal {-self.code} ({name})" + (f": {line}" if line else "")


def new_place(wanted: str = "") -> str:
    """Make the folder for workers: `wanted` if that is possible, else a new one."""
    if _PLAIN_PATH.fullmatch(wanted) and Path(wanted).name.startswith(_PREFIX):
        with suppress(OSError):
            Path(wanted).mkdir(0o700)
            return wanted
    parent = os.path.realpath(tempfile.gettempdir())
    return tempfile.mkdtemp(prefix=_PREFIX, dir=parent if _PLAIN_PATH.fullmatch(parent) else "/tmp")  # noqa: S108


def make_private(place: str) -> None:
    """Mount memory at `place`, for this process and its children only. Raises OSError."""
    try:
        linux.call("unshare", linux.NEW_MOUNTS)
    except PermissionError:
        linux.stand_for(os.getuid(), os.getgid())
        linux.call("unshare", linux.NEW_MOUNTS)
    linux.mount("none", "/", flags=linux.RECURSIVE | linux.PRIVATE)
    linux.mount("reprise-explore", place, "tmpfs", options="mode=0700")


class Workplace:
    """The files below `place`: ``data``, ``output`` and the log of the last step."""

    def __init__(self, place: str) -> None:
        self.place, self.data = place, f"{place}/data"
        self._child, self._log = 0, -1
        self._starters: dict[tuple[Step, bool], Commands | Forks] = {}

    def lay_out(self, image: Image) -> None:
        """Let ``data`` hold `image`."""
        empty(self.data)
        write_image(image, self.data)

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
        for starter in self._starters.values():
            if isinstance(starter, Forks):
                starter.close()

    def carry_out(self, step: Step, limit_s: float, output: bytes | None = None) -> Ending:
        """Run a step on ``data``; a check gets the `output`."""
        if output is not None:
            Path(self.place, "output").write_bytes(output)
        log, key = self._new_log(), (step, output is not None)
        if key not in self._starters:
            self._starters[key] = (
                Commands(step, self.place, log)
                if isinstance(step, str)
                else Forks(step, self.place, log, is_check=output is not None)
            )
        starter = self._starters[key]
        # SIGTERM ends the worker, which can only kill a step whose process it has noted.
        before = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        try:
            self._child = starter.start()
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, before)
        ended = starter.has_ended(limit_s)
        self.kill_step(only_children=ended)
        code, self._child = starter.exit_code(), 0
        return Ending(code if ended else None, self._tail() if code else "", limit_s)

    def record(
        self,
        step: Step,
        file: str,
        limit_s: float,
        *,
        printed: bytes = b"",
        failing: tuple[int, int] = (0, 0),
    ) -> tuple[Recording, Ending]:
        """Run a step on ``data``, and record it with its bytes in `file`. Raises TooLong.

        `printed` is the output of an earlier run; for `failing` see `Calls`.
        """
        with ExitStack() as undo:
            data = undo.enter_context(Path(file).open("wb"))
            limits = undo.enter_context(_many_descriptors())
            files = Files(self.data, data)
            undo.callback(files.close)
            if printed:
                files.add("output", None, printed)
            files.scan()
            tracebacks = f"{self.place}/tracebacks"
            taken = stacks.Stacks(tracebacks, begun=not failing[0])
            undo.callback(taken.close)
            terminal, log = undo.enter_context(_terminal()), self._new_log()
            name = os.ttyname(terminal)
            calls = Calls(files, taken, terminal=name, failing=failing, filtered=True)
            python = stacks.python_environment(tracebacks, os.environ.get("PYTHONPATH", ""))
            traced, may_begin = os.pipe()

            def first() -> None:
                os.close(may_begin)
                if not os.read(traced, 1):
                    os._exit(1)
                resource.setrlimit(resource.RLIMIT_NOFILE, limits)
                if not isinstance(step, str):
                    answer_signals(python[stacks.ORDER])
                install_filter(calls.filter, stacks.python_descriptor())

            data.flush()
            if not (pid := os.fork()):
                become(step, self.place, (terminal, log), python | _PLAIN_TERMINAL, first)
            os.close(traced)
            undo.callback(os.close, may_begin)
            code = self._trace(calls, pid, may_begin, limit_s)
            return calls.recording(file), Ending(code, self._tail(), limit_s)

    def _trace(self, calls: Calls, pid: int, may_begin: int, limit_s: float) -> int | None:
        late = False

        def end_it(*_: object) -> None:
            nonlocal late
            late = True
            self.kill_step()

        self._child = pid
        signal.signal(signal.SIGALRM, end_it)
        signal.setitimer(signal.ITIMER_REAL, max(limit_s, 0.001))
        try:
            try:
                calls.tracer.attach(pid)
            except OSError as error:
                raise UserMistake(
                    "--run cannot be recorded: "
                    f"this machine does not allow ptrace ({error.strerror})"
                ) from None
            os.write(may_begin, b".")
            code = calls.tracer.run(pid)
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
            self.kill_step()
            calls.tracer.kill_all()
            self._child = 0
        return None if late else code

    def _new_log(self) -> int:
        if self._log < 0:
            self._log = os.open(f"{self.place}/log", os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600)
        os.ftruncate(self._log, 0)
        return self._log

    def _tail(self) -> str:
        """Return the end of the log, with a path that is the same in every exploration."""
        size = os.fstat(self._log).st_size
        text = os.pread(self._log, _LOG_BYTES, max(0, size - _LOG_BYTES)).decode(errors="replace")
        return text.replace(self.data, "{data}")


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
