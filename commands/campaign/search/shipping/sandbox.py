"""The *sandbox*: the child process in which a remote dask worker runs the seeds of one search, with
the user's files that the search has sent.

It sees the sent files at their original paths, in a mount namespace of its own. So scenarios and
stored runs need no other paths, a simulated seed makes the same run as on the user's machine, and
the worker's own files stay as they are.
"""

# ruff: noqa: PLC0415 - a process with threads gets no user namespace, and libraries start some
from __future__ import annotations

import os
import pickle
import signal
import sys
import tempfile
import threading
import time
import traceback
from collections.abc import Callable, Mapping
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, Final

from reprise.commands.campaign.project.files import hash_of, is_installed
from reprise.commands.campaign.search.shipping.messages import (
    SandboxReply,
    Shipment,
    ShippedFile,
    Usage,
)

_IDLE_S: Final = 900.0
"""Without a call for so long the process ends: a search that was killed releases nothing."""
_END_S: Final = 20.0
"""How long an interrupted run may take to undo its faults."""


class Unusable(Exception):
    """This worker cannot have the files of the project."""


def main() -> None:
    """Take a shipment, then make calls until standard input ends."""
    connection = Connection(int(sys.argv[1]))
    os.set_inheritable(connection.fileno(), False)
    shipment: Shipment = connection.recv()
    try:
        _provide(shipment.files, Path(shipment.folder), Path(sys.argv[2]))
    except Unusable as error:
        connection.send(SandboxReply(error=error))
        return
    with suppress(OSError):
        os.chdir(shipment.folder)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with suppress(KeyboardInterrupt, EOFError, BrokenPipeError):
        threading.Thread(target=_end_with_input, daemon=True).start()
        program = _Program(shipment)
        connection.send(program.reply(program.load))
        while connection.poll(_IDLE_S):
            connection.send(program.reply(connection.recv()))


def _end_with_input() -> None:
    os.read(0, 1)
    os.kill(os.getpid(), signal.SIGINT)
    time.sleep(_END_S)
    os._exit(1)


def _provide(files: Mapping[str, ShippedFile], folder: Path, scratch: Path) -> None:
    """Let this process see `files`, and the user's current `folder`. Raises Unusable."""
    sent = {path: file for path, file in _differing(files).items() if file.content is not None}
    try:
        if sent:
            _mount(sent, folder, scratch)
        elif not os.access(folder, os.X_OK) and any(file.content for file in files.values()):
            with suppress(OSError):  # most programs do without it
                _mount({}, folder, scratch)
    except OSError as error:
        raise Unusable(
            f"its file {min(sent)} differs, and it may not mount ours ({error})"
        ) from None
    for path, file in _differing(files).items():
        raise Unusable(
            f"its file {path}, which cannot be sent, is {hash_of(path) or 'missing'}, "
            f"here it is {file.hash}"
        )


def _differing(files: Mapping[str, ShippedFile]) -> dict[Path, ShippedFile]:
    return {
        Path(name): file
        for name, file in files.items()
        if (hash_of(Path(name)), os.access(name, os.X_OK)) != (file.hash, file.is_executable)
    }


def _mount(files: Mapping[Path, ShippedFile], folder: Path, scratch: Path) -> None:
    from reprise.cluster.worlds.hosts.simulator.moved_folders import bind, cover_folder
    from reprise.cluster.worlds.linux import abi
    from reprise.cluster.worlds.linux.cleanup import runtime_directory

    runtime_directory()  # it must be a real folder, not one in a cover
    if os.geteuid() != 0:
        abi.stand_for(os.getuid(), os.getgid())
    abi.call("unshare", abi.NEW_MOUNTS)
    abi.mount("none", "/", flags=abi.RECURSIVE | abi.PRIVATE)
    os.umask(0o022)  # programs may run as other users
    (memory := scratch / "sent").mkdir()
    abi.mount("none", str(memory), "tmpfs")
    covers: set[int] = set()

    def make_room(path: Path) -> Path:
        target = Path(os.path.realpath(path))
        nearest = next(filter(os.path.exists, (target, *target.parents)))
        if nearest != target and (found := nearest.stat()).st_dev not in covers:
            cover_folder(nearest, memory / f"cover-{len(covers)}")
            nearest.chmod(found.st_mode)
            covers.add(nearest.stat().st_dev)
        return target

    make_room(folder).mkdir(parents=True, exist_ok=True)  # a path with ".." leads through it
    for number, (path, file) in enumerate(files.items()):
        (copy := memory / str(number)).write_bytes(file.content or b"")
        copy.chmod(0o755 if file.is_executable else 0o644)
        bind(copy, make_room(path))
    if Path(tempfile.gettempdir()).stat().st_dev in covers:  # runs do not belong in memory
        os.environ["TMPDIR"] = tempfile.tempdir = str(scratch)


class _Program:
    """The user's program in this process, and what it has used."""

    def __init__(self, shipment: Shipment) -> None:
        self._shipment = shipment
        self._scenario = pickle.loads(shipment.scenario)  # noqa: S301 - from the search
        self._system: Any = None
        self._stated: Usage | None = None
        self._commands: set[tuple[str, ...]] = set()
        self._opened: set[str] = set()
        """Never emptied: a later call may use what an earlier one has read."""
        sys.addaudithook(self._note)

    def load(self) -> None:
        from reprise.commands.campaign.project.extensions import add_project, reload
        from reprise.commands.campaign.search.shipping.inventory import stated_usage, system_of

        shipment, scenario = self._shipment, self._scenario
        os.environ.update(shipment.variables)
        if folders := shipment.python_path:
            sys.path[1:1] = folders  # before a build that is installed here
            add_project(folders)
            os.environ["PYTHONPATH"] = os.pathsep.join(
                filter(None, [*folders, os.getenv("PYTHONPATH")])
            )
        files = shipment.extensions
        reload(files.keys() & {scenario.workload}, files.keys() & scenario.nemesis, files)
        self._system = system_of(scenario)
        self._stated = stated_usage(scenario, self._system).joined(shipment.usage)

    def reply(self, call: Callable[[], object]) -> SandboxReply:
        from reprise.commands.campaign.search.shipping.inventory import take_inventory

        self._commands.clear()
        try:
            reply = SandboxReply(value=call())
        except Exception as error:  # noqa: BLE001 - raised again where the result is read
            error.add_note(traceback.format_exc())
            reply = SandboxReply(error=error)
        self._opened = {*filter(self._may_be_of_project, self._opened.copy())}
        usage = Usage(frozenset(self._commands), frozenset(self._opened))
        if self._stated is None:
            return reply._replace(usage=usage)
        found = take_inventory(self._scenario, self._system, self._stated.joined(usage))
        return reply._replace(usage=usage, hashes=found.hashes)

    def _may_be_of_project(self, name: str) -> bool:
        project = Path(self._scenario.system).absolute().parent
        of_runs = f"{tempfile.gettempdir()}/reprise-"
        is_of_a_run = name.startswith(of_runs) and not str(project).startswith(of_runs)
        return not is_of_a_run and not is_installed(Path(name), project)

    def _note(self, event: str, values: tuple[Any, ...]) -> None:
        if event == "reprise.used":
            self._commands.update(values[0])
            self._opened.update(values[1])
        elif event == "open" and isinstance(values[0], str | Path) and not values[2] & os.O_ACCMODE:
            self._opened.add(os.path.abspath(values[0]))  # noqa: PTH100 - also removes ".."
