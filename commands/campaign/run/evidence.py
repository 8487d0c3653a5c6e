"""Keep the logs of the nodes when a run ends with an error or Ctrl-C and so has no verdict, and say
in the error message where they are.
"""

from __future__ import annotations

import shutil
import tempfile
import traceback
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from reprise.commands.campaign.run.stages import START, report_stage
from reprise.harness.errors import HarnessError, SystemFailed, UserMistake
from reprise.harness.store import RunFolder
from reprise.harness.user_files import mistake_in_file

ERROR_FILE = "error.txt"


@contextmanager
def keeping_evidence(folder: RunFolder) -> Iterator[None]:
    """If the block raises after a node was started, keep `folder` and name it in the error.

    An exception of the user's code becomes SystemFailed: its line would be lost on the way from a
    worker process. A run that is refused leaves nothing.
    """
    report_stage(START, "waiting for the nodes to start", str(folder.path))
    try:
        yield
    except Exception as error:
        is_refusal = isinstance(error, UserMistake) and not isinstance(error, SystemFailed)
        if is_refusal or not has_logs(folder):
            raise
        folder.is_evidence = True
        is_ours = isinstance(error, HarnessError)
        text = f"{error}\n" if is_ours else "".join(traceback.format_exception(error))
        with suppress(OSError):  # the error may be a full disk
            (folder.path / ERROR_FILE).write_text(text, encoding="utf-8", errors="replace")
            folder.settle_disks(keep=True)
        if is_ours:
            error.args = (f"{error}{where_logs_are(folder)}",)
        elif line := mistake_in_file(error):
            kept = f"(traceback in {folder.path / ERROR_FILE})"
            raise SystemFailed(f"{line} {kept}{where_logs_are(folder)}") from error
        raise


@contextmanager
def keeping_logs_after_ctrl_c(folder: RunFolder) -> Iterator[None]:
    """If the block is interrupted before the load has begun, keep the logs in `folder` and name
    them: the user may have given up on a start that hangs.
    """
    try:
        yield
    except KeyboardInterrupt as interrupt:
        if not folder.began and has_logs(folder):
            folder.is_evidence = True
            with suppress(OSError):
                folder.settle_disks(keep=False)
            left = str(interrupt) or "the load had not begun"
            interrupt.args = (f"{left}{where_logs_are(folder)}",)
        raise


@contextmanager
def temporary_run(prefix: str) -> Iterator[RunFolder]:
    """Yield a folder outside any store; it is removed unless `keeping_evidence` keeps it."""
    folder = RunFolder(Path(tempfile.mkdtemp(prefix=prefix)))
    folder.path.chmod(0o755)  # programs of other users have their disks in it
    try:
        with keeping_evidence(folder):
            yield folder
    finally:
        if not folder.is_evidence:
            shutil.rmtree(folder.path, ignore_errors=True)


def has_logs(folder: RunFolder) -> bool:
    """Return whether a program was started on a node of this run."""
    return any(folder.path.glob("nodes/*/node.log"))


def where_logs_are(folder: RunFolder) -> str:
    """Return the last line of a message about a run that has ended without a verdict."""
    return f"\n  logs of all nodes: {folder.path / 'nodes'}"
