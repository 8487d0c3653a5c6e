"""The part of a distributed search that runs in a dask worker. For each search it starts a
*sandbox*, a child process that has the user's files and runs the seeds. It passes calls to that
process, and ends it.

A worker outlives searches, so it loads no code of users itself: modules and caches of an older
build would stay.
"""

from __future__ import annotations

import asyncio
import os
import pickle
import subprocess
import sys
import tempfile
import threading
from collections.abc import Sequence
from contextlib import suppress
from multiprocessing import Pipe
from pathlib import Path

from reprise.cluster.python_path import IMPORT_FOLDER
from reprise.commands.campaign.search.shipping.messages import SandboxReply, Shipment

_START = (
    f"import sys; sys.path.append({str(IMPORT_FOLDER)!r}); "
    f"import {__package__}.sandbox as m; m.main()"
)
_sandboxes: dict[str, _Sandbox] = {}
"""By the key of their shipment."""


class SandboxGone(Exception):
    """The process for the seeds of a search has ended, or was never started on this worker."""


class _Sandbox:
    def __init__(self) -> None:
        self._folder = Path(tempfile.mkdtemp(prefix="reprise-worker-"))
        self._folder.chmod(0o755)  # programs of other users may get their disks in it
        self._connection, theirs = Pipe()
        with theirs:
            self._process = subprocess.Popen(
                [sys.executable, "-P", "-c", _START, str(theirs.fileno()), self._folder],
                stdin=subprocess.PIPE,
                pass_fds=[theirs.fileno()],
                start_new_session=True,
            )

    def ask(self, request: bytes) -> SandboxReply:
        try:
            self._connection.send_bytes(request)
            reply: SandboxReply = self._connection.recv()
        except (EOFError, OSError):
            raise SandboxGone(
                f"the process for its seeds exited with {self._process.wait()}"
            ) from None
        return reply

    def end(self) -> None:
        """Interrupt the process, which undoes its faults and exits."""
        assert self._process.stdin is not None
        self._process.stdin.close()

    def forget_after_exit(self, key: str) -> None:
        self._process.wait()
        if _sandboxes.get(key) is self:
            del _sandboxes[key]
        for folder, _, _ in os.walk(self._folder, topdown=False):
            with suppress(OSError):  # it has the logs of a start that failed
                Path(folder).rmdir()


async def receive(key: str, shipment: Shipment) -> SandboxReply:
    """Start a sandbox, and return what it has. Dask calls this in the worker's event loop."""
    release([key])
    sandbox = _sandboxes[key] = _Sandbox()
    threading.Thread(target=sandbox.forget_after_exit, args=(key,), daemon=True).start()
    return await asyncio.to_thread(sandbox.ask, pickle.dumps(shipment))


def call_in_sandbox(key: str, call: bytes) -> tuple[str, SandboxReply | SandboxGone]:
    """Make a pickled call; return the address of this worker, and the reply."""
    worker = sys.modules["distributed"].get_worker().address
    if (sandbox := _sandboxes.get(key)) is None:
        return worker, SandboxGone("the process for its seeds has ended")
    try:
        return worker, sandbox.ask(call)
    except SandboxGone as gone:
        return worker, gone


def release(keys: Sequence[str]) -> None:
    """End the sandboxes of these shipments."""
    for key in keys:
        if sandbox := _sandboxes.get(key):
            sandbox.end()
