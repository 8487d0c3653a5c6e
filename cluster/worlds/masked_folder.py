"""Overwrites passwords and other secrets with stars in the logs and disks of a stored run, once its
nodes have ended.

Secrets are overwritten in place, so the offsets in ``node.times`` and in a program's files stay
right. As a program, this module does so for a harness that was killed.
"""

from __future__ import annotations

import json
import os
import shutil
import stat
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

from reprise.cluster.masking.active_masks import lift, mask_error, put_in_force
from reprise.cluster.masking.mask import Mask, Secrets, is_ordinary
from reprise.cluster.python_path import module_path
from reprise.cluster.worlds.linux.sparse_files import copy_file, data_blocks
from reprise.cluster.worlds.log_times import TIMES

_HEAD_BYTES = 8192
"""A file is binary if it has a zero among so many first bytes."""
_SETTLE_S = 0.5
"""Time for the nodes of a killed harness to end."""
OF_A_RUN = ("*.log", "nodes")
"""Patterns for the files and folders that nodes and clients write themselves."""


class RunSecrets:
    """The secrets of the run in `folder`. They are masked in what is shown, until `close`."""

    def __init__(
        self, folder: Path, *, is_guarded: bool, patterns: Sequence[str] = OF_A_RUN
    ) -> None:
        """If it `is_guarded`, another process masks the folder should this one be killed."""
        self._known = Secrets()
        self._folder, self._is_guarded = folder, is_guarded
        self._patterns = patterns
        self._guard: subprocess.Popen[bytes] | None = None

    @property
    def known(self) -> Secrets:
        """All secrets so far."""
        return self._known

    def add(self, secrets: Secrets) -> Mask | None:
        """Mask these too. Return the mask of all secrets, if one of these is new."""
        known = self._known.joined(secrets)
        if known == self._known:
            return None
        self._known = known
        put_in_force(self, mask := known.mask())
        if self._is_guarded:
            self._tell_guard()
        return mask

    def close(self) -> None:
        """Mask the folder. If that is interrupted, the guard completes it."""
        lift(self)
        mask_folder(self._folder, self._known, self._patterns)
        if self._guard is not None:
            self._guard.kill()
            self._guard.communicate()
        self._known, self._guard = Secrets(), None

    def _tell_guard(self) -> None:
        self._guard = self._guard or subprocess.Popen(
            [sys.executable, "-P", "-m", __name__, self._folder, *self._patterns],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
            env={**os.environ, "PYTHONPATH": module_path()},
        )
        assert self._guard.stdin is not None, "it is a pipe"
        self._guard.stdin.write(json.dumps(self._known).encode() + b"\n")
        self._guard.stdin.flush()


@contextmanager
def masking(folder: Path, secrets: Secrets, patterns: Sequence[str]) -> Iterator[RunSecrets]:
    """Mask what the block shows and raises, and after it the files in `folder` that match
    `patterns`.
    """
    with closing(RunSecrets(folder, is_guarded=bool(patterns), patterns=patterns)) as known:
        known.add(secrets)
        try:
            yield known
        except BaseException as error:
            mask_error(error)
            raise


def mask_folder(run: Path, secrets: Secrets, patterns: Sequence[str] = OF_A_RUN) -> None:
    """Mask what programs have written to the files in the folder `run` that match `patterns`."""
    if not any(secrets):
        return
    of_text = secrets.mask()
    # Stars may break a checksum of the evidence, which only a real password is worth.
    of_binary = Mask(password for password in secrets.passwords if not is_ordinary(password))
    tops = [top for pattern in patterns for top in run.glob(pattern) if not top.is_symlink()]
    for file in (file for top in tops for file in _readable_paths(top)):
        with suppress(FileNotFoundError, PermissionError):  # another user's cannot be uploaded
            if stat.S_ISREG(file.lstat().st_mode) and file.name != TIMES:
                is_log = file in tops or file.parent.parent == run / "nodes"
                _mask_file(file, of_text, of_text if is_log else of_binary)


def mask_abandoned(run: Path, secrets: Secrets, patterns: Sequence[str] = OF_A_RUN) -> None:
    """Mask the folder of a run that was killed, and remove its copies of the host's files."""
    from reprise.cluster.worlds.images.node_files import remove_unchanged  # noqa: PLC0415 - a guard starts fast

    for copies in run.glob("nodes/*/disk/image"):
        shutil.rmtree(copies, ignore_errors=True)
        with suppress(OSError):  # a node that is still ending may write; the mask covers the rest
            remove_unchanged(str(copies.with_name("files")))
    mask_folder(run, secrets, patterns)


def _readable_paths(top: Path) -> Iterator[Path]:
    """Yield `top` and all below it. What a node has locked its owner out of is opened meanwhile,
    because `make_portable` later opens it for good.
    """
    pending = [top]
    with ExitStack() as modes:
        while pending:
            path = pending.pop()
            with suppress(OSError):  # it has vanished, or is another user's
                mode = path.lstat().st_mode
                is_folder = stat.S_ISDIR(mode)
                if stat.S_ISLNK(mode) or (is_folder and path != top and os.path.ismount(path)):
                    continue
                if not os.access(path, os.R_OK | os.X_OK if is_folder else os.R_OK):
                    path.chmod(mode | (stat.S_IRWXU if is_folder else stat.S_IRUSR))
                    modes.callback(path.chmod, mode)
                if is_folder:
                    pending += path.iterdir()
                yield path


def _mask_file(file: Path, of_text: Mask, of_binary: Mask) -> None:
    with file.open("rb") as opened:
        mask = of_binary if b"\0" in opened.read(_HEAD_BYTES) else of_text
        spans = [] if mask.is_empty else [*spans_in(opened.fileno(), mask)]
    if not spans:
        return
    if file.stat().st_nlink > 1:  # its other name may be that of the user's original
        copy_file(file, copy := file.with_name(f".masked-{os.getpid()}"))
        copy.replace(file)
    mode = file.stat().st_mode
    file.chmod(mode | stat.S_IWUSR)
    with file.open("r+b") as changed:
        for start, end in spans:
            os.pwrite(changed.fileno(), b"*" * (end - start), start)
    file.chmod(mode)


def spans_in(descriptor: int, mask: Mask) -> Iterator[tuple[int, int]]:
    """Yield where the secrets of `mask` begin and end in an open file."""
    for offset, block in data_blocks(descriptor):
        first = max(0, offset - mask.reach_bytes)
        around = os.pread(descriptor, len(block) + 2 * mask.reach_bytes, first)
        for start, end in mask.spans(around):
            if offset < first + end and first + start < offset + len(block):
                yield first + start, first + end


if __name__ == "__main__":
    *_, newest = sys.stdin  # it ends with the harness
    time.sleep(_SETTLE_S)
    mask_abandoned(Path(sys.argv[1]), Secrets(*json.loads(newest)), sys.argv[2:])
