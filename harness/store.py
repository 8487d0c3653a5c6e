"""The store: one folder for each run, and how to find runs again.

    STORE/<test name>/<start time>/
        scenario.toml  history.jsonl  trace.jsonl  tape.msgpack  results.json  report.html
        activity.msgpack messages and disk calls of a simulated system, unless the run passed
        nodes/<node>/    its log and node.times; its disk in data/, unless the run passed
        state/           the crash state from which it began, if it is one
        runs/            the other runs of its search or job (`records.run_names`)
    STORE/latest -> <test name>/<start time>

Paths inside the store are built here only. Files and links appear complete or not at all (write,
then rename), and folders are created exclusively, so several harnesses can share a store. The
caller gives the start time.

A run's results are written last, when all its other files are on the disk. So a folder with results
is complete, also after a power loss. A search saves that time for the seeds that it may throw away,
see `RunFolder.is_provisional`.
"""

from __future__ import annotations

import re
import shutil
import stat
import unicodedata
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from glob import iglob
from itertools import chain, takewhile
from pathlib import Path
from typing import Any, BinaryIO, Literal

import msgspec

from reprise.cluster.atomic_files import sync_tree, write_atomically
from reprise.cluster.trace import Event
from reprise.cluster.worlds.file_tree import entries_below, is_folder
from reprise.cluster.worlds.linux.portable_files import make_portable
from reprise.cluster.worlds.linux.sparse_files import dig_holes
from reprise.cluster.worlds.log_cutting import cut_logs
from reprise.harness.errors import UserMistake
from reprise.harness.history.journal import History, load_history
from reprise.harness.migration.explorations import migrated_check_or_exploration
from reprise.harness.migration.formats import in_todays_form, refuse_newer
from reprise.harness.migration.runs import migrated_event, migrated_results
from reprise.harness.run_result import RunResult

SAME_START_MAX = 1_000
"""How many runs of one test may have the same start time."""

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._+-]*\Z")
_LATEST = "latest"
_LINK_TO_A_RUN = re.compile(r"[^/]+/\d{8}T\d{6}[^/]*")
_NAME_MAX = 100
_GIVEN_NAME_MAX = 226
"""The temporary link to a run has this name and the start time in one file name of 255 bytes."""
_DISKS = ("data", "disk", "kept")
"""In a node's folder: its disk, the files behind a mounted disk, and copies that faults made."""
_CLASSES = ((stat.S_IRWXG, stat.S_IRGRP, stat.S_IXGRP), (stat.S_IRWXO, stat.S_IROTH, stat.S_IXOTH))
"""For group and for others: all their rights, that to read a file, and that to enter a folder."""

_trace_decoder: msgspec.json.Decoder[Event] = msgspec.json.Decoder(Event)
_lines: msgspec.json.Decoder[list[Any]] = msgspec.json.Decoder(list[Any])


class NotARunFolder(UserMistake):
    """A path does not lead to a usable run; the text says what is missing or damaged."""


class RunFolder:
    """The files of one run. `path` is absolute."""

    def __init__(self, path: Path, on_begin: Callable[[], None] = lambda: None) -> None:
        self.path = path
        self.began = False
        """Whether the load began; see `Store.new_run`."""
        self.is_evidence = False
        """Whether the folder stays although the load did not begin: the start has failed."""
        self.is_provisional = False
        """Whether it is left out of `sync` if it passes. Whoever names it then has to sync it."""
        self._on_begin = on_begin
        self.scenario = path / "scenario.toml"
        self.history = path / "history.jsonl"
        self.trace = path / "trace.jsonl"
        self.results = path / "results.json"
        self.report = path / "report.html"
        self.tape = path / "tape.msgpack"

    @property
    def test_name(self) -> str:
        return self.path.parent.name

    @property
    def start_time(self) -> str:
        """The start time as the caller gave it, with a suffix if several runs had the same."""
        return self.path.name

    def node(self, node: str) -> Path:
        """Return the folder for the logs and data of `node`; create it if necessary."""
        folder = self.path / "nodes" / node
        folder.mkdir(parents=True, exist_ok=True)
        return folder

    def begin(self) -> None:
        """Note that the nodes are up and the load begins. A second call does nothing."""
        if not self.began:
            self.began = True
            self._on_begin()

    def settle_disks(self, *, keep: bool) -> None:
        """Remove the disks of the nodes, or `keep` them with holes for the space that they only
        reserved. Long logs are whole only beside their disks.
        """
        disks = [path for name in _DISKS for path in self.path.glob(f"nodes/*/{name}")]
        if not keep:
            for disk in disks:
                _remove_tree(disk)
            cut_logs(self.path)
        for node in self.path.glob("nodes/*/"):
            make_portable(node)
        for disk in disks if keep else ():
            dig_holes(disk)

    def read_scenario(self) -> str:
        """Read ``scenario.toml``. Raises NotARunFolder if it is not UTF-8 text."""
        try:
            return self.scenario.read_text(encoding="utf-8")
        except UnicodeDecodeError as error:
            raise NotARunFolder(f"{self.scenario} is damaged: {error}") from None

    def write_scenario(self, text: str) -> None:
        """Write ``scenario.toml``, which makes the folder a run."""
        self._write(self.scenario, text.encode())

    def open_history(self) -> BinaryIO:
        return self.history.open("ab")

    def read_history(self) -> History:
        """Read ``history.jsonl``. Raises HistoryDamaged, FileNotFoundError."""
        return load_history(self.history)

    def write_trace(self, events: Sequence[Event]) -> None:
        """Write ``trace.jsonl``: one event per line."""
        self._write(self.trace, msgspec.json.Encoder().encode_lines(events))

    def read_trace(self) -> list[Event]:
        """Read ``trace.jsonl``. Raises FileNotFoundError, and NotARunFolder if it is damaged."""
        content = self.trace.read_bytes()
        try:
            return _trace_decoder.decode_lines(content)
        except msgspec.MsgspecError as error:
            try:
                return [
                    msgspec.convert(migrated_event(line), Event)
                    for line in _lines.decode_lines(content)
                ]
            except msgspec.MsgspecError:
                raise NotARunFolder(f"{self.trace} is damaged: {error}") from None

    def write_tape(self, draws: dict[str, list[int]]) -> None:
        """Write ``tape.msgpack``: the random draws of the run, by stream."""
        self._write(self.tape, msgspec.msgpack.encode(draws))

    def read_tape(self) -> dict[str, list[int]]:
        """Read ``tape.msgpack``. Raises NotARunFolder if it is missing or damaged."""
        try:
            return msgspec.msgpack.decode(self.tape.read_bytes(), type=dict[str, list[int]])
        except (FileNotFoundError, msgspec.MsgspecError) as error:
            raise NotARunFolder(f"{self.tape}: the tape cannot be read: {error}") from None

    def write_results(self, results: RunResult) -> None:
        """Write ``results.json``, which makes the run complete."""
        encoded = msgspec.json.format(msgspec.json.encode(results.as_json()), indent=2)
        self.is_provisional &= results.valid is True and not results.sightings
        self.sync()
        write_atomically(self.results, encoded + b"\n", is_synced=not self.is_provisional)

    def sync(self) -> None:
        """Put the run on the disk, unless it `is_provisional`."""
        if not self.is_provisional:
            sync_tree(self.path)

    def _write(self, file: Path, content: bytes) -> None:
        """Only a file of a complete run needs a sync of its own."""
        write_atomically(file, content, is_synced=self.results.exists())

    def read_results(self) -> RunResult:
        """Read ``results.json``. Raises NewerFormat, and NotARunFolder if it is damaged, or missing
        because the run did not finish.
        """
        try:
            return RunResult.from_json(self.read_results_as_json())
        except msgspec.ValidationError as error:
            raise NotARunFolder(f"{self.results} is damaged: {error}") from None

    def read_results_as_json(self) -> dict[str, Any]:
        """Like `read_results`, but return the JSON object, also with fields of other releases."""
        try:
            found = msgspec.json.decode(self.results.read_bytes(), type=dict[str, Any])
            found = in_todays_form(found, self.path, migrated_results)
            msgspec.convert(found, _WithVerdict)
        except FileNotFoundError:
            raise NotARunFolder(
                f"{self.path}: the run has no results.json: "
                "it did not end (reprise check can still check its history)"
            ) from None
        except msgspec.MsgspecError as error:
            raise NotARunFolder(f"{self.results} is damaged: {error}") from None
        return found


class _WithVerdict(msgspec.Struct):
    """The fields without which a ``results.json`` is damaged."""

    valid: bool | Literal["unknown"]
    format: int


class Store:
    """A folder of runs, created with its first run. New runs are no more open than the file
    `source`, which has their scenario. The name of each new folder is added to `list_file`.
    """

    def __init__(
        self, root: Path, source: Path | None = None, list_file: Path | None = None
    ) -> None:
        self.root = root.absolute()
        self.source = source and source.absolute()
        self.list_file = list_file

    def create(self, test_name: str, start_time: str) -> RunFolder:
        """Create the folder of a new run and point ``latest`` at it.

        Further runs with the same start time get the suffix ``-2``, ``-3`` ... Raises UserMistake
        if a name cannot name a folder or the store cannot be written.
        """
        path = self.new_folder(test_name, start_time)
        self.point_latest_at(path)
        return RunFolder(path)

    @contextmanager
    def new_run(
        self, test_name: str, start_time: str, on_begin: Callable[[], None] = lambda: None
    ) -> Iterator[RunFolder]:
        """Like `create`, for a run that may never begin: it becomes ``latest`` at
        `RunFolder.begin`, and an exception before that removes its folder unless it is
        evidence. After a later one it stays, but not as ``latest``.
        """
        is_first = not self.root.exists()
        path = self.new_folder(test_name, start_time)

        def begin() -> None:
            self.point_latest_at(path)
            on_begin()

        folder = RunFolder(path, begin)
        try:
            yield folder
        except BaseException:
            if not folder.began and not folder.is_evidence:
                self.remove(folder)
                if is_first:
                    with suppress(OSError):  # another run is there by now
                        self.root.rmdir()
            elif not folder.results.exists():
                self._pass_latest_on(folder)
            raise

    def remove(self, folder: RunFolder) -> None:
        """Remove a run; if it was ``latest``, the newest of those that have ended is."""
        _remove_tree(folder.path)
        with suppress(OSError):  # the test has other runs
            folder.path.parent.rmdir()
        self._pass_latest_on(folder)

    def _pass_latest_on(self, folder: RunFolder) -> None:
        """Point ``latest``, if it is `folder`, at the newest run that has ended."""
        link = self.root / _LATEST
        if link.resolve() != folder.path.resolve():
            return
        if ended := next((run for run in self.runs() if run.results.exists()), None):
            self.point_latest_at(ended.path)
        else:
            link.unlink(missing_ok=True)

    def runs(self) -> list[RunFolder]:
        """Return all runs, newest first."""
        # Unlike `Path.glob`, this skips a folder that another process has just removed.
        scenarios = iglob("*/*/scenario.toml", root_dir=self.root, include_hidden=True)  # noqa: PTH207
        found = [(self.root / scenario).parent for scenario in scenarios]
        folders = [folder for folder in found if not _is_link(folder)]
        folders.sort(key=lambda folder: (folder.name, folder.parent.name), reverse=True)
        return [RunFolder(folder) for folder in folders]

    def latest(self) -> RunFolder:
        """Return the newest run. Raises NotARunFolder if there is none."""
        return open_run(self.root / _LATEST)

    def new_folder(self, test_name: str, start_time: str) -> Path:
        """Like `create`, for what is no run and never becomes ``latest``."""
        check_folder_name("test name", test_name)
        check_folder_name("start time", start_time)
        try:
            path = self._fresh_folder(self.root / test_name, start_time)
            if self.list_file:
                with self.list_file.open("a", encoding="utf-8") as names:
                    names.write(f"{test_name}/{path.name}\n")
        except OSError as error:
            raise UserMistake(f"cannot store a run in {self.root}: {error}") from None
        return path

    def _fresh_folder(self, parent: Path, start_time: str) -> Path:
        # Another process may remove `parent` at any moment, with the last run in it.
        try:
            parent.mkdir(parents=True, exist_ok=True)
        except FileExistsError:
            if parent.is_symlink() or parent.is_file() or not self.root.is_dir():
                raise
        for number in range(1, SAME_START_MAX + 1):
            path = parent / (start_time if number == 1 else f"{start_time}-{number}")
            try:
                path.mkdir(0o777 & ~withheld_rights(self.source), parents=True)
            except (FileExistsError, FileNotFoundError):
                continue
            return path
        raise UserMistake(f"{parent} already holds {SAME_START_MAX} runs started at {start_time}")

    def require_own_latest(self) -> None:
        """Raise UserMistake if ``latest`` is the user's: a project may have a folder ``store``."""
        link = self.root / _LATEST
        if link.is_symlink():
            is_own = bool(_LINK_TO_A_RUN.fullmatch(str(link.readlink())))
            is_own = is_own or not link.exists() or (link / "scenario.toml").exists()
        else:
            is_own = not link.exists()
        if not is_own:
            raise UserMistake(
                f"cannot store a run in {self.root}: {link} is not Reprise's link to its newest "
                "run; move it away, or give another --store"
            )

    def point_latest_at(self, path: Path) -> None:
        """Let ``latest`` lead to the run in `path`."""
        self.require_own_latest()
        # Named after the run, so that two harnesses never use the same temporary link.
        temporary = self.root / f".{_LATEST}-{path.parent.name}-{path.name}"
        try:
            # `open_run` resolves links and "..", so `path` need not begin with the root.
            temporary.symlink_to(Path(path.parent.name, path.name))
            temporary.replace(self.root / _LATEST)
        except OSError as error:
            raise UserMistake(f"cannot store a run in {self.root}: {error}") from None


def check_folder_name(what: str, name: str) -> None:
    """Raise UserMistake if `name`, which is a `what`, cannot name a folder of a store."""
    if not _can_name_a_folder(name):
        raise UserMistake(
            f"the {what} {name!r} cannot name a folder of the store; allowed are up to "
            f"{_GIVEN_NAME_MAX} letters, digits and . _ + - (not as the first character), "
            f"but not {_LATEST!r}"
        )


def folder_name(text: str) -> str:
    """Return a test name that is like `text`, such as the name of a scenario or a user's file."""
    if _can_name_a_folder(text):
        return text
    letters = unicodedata.normalize("NFKD", text)
    unaccented = "".join(letter for letter in letters if not unicodedata.combining(letter))
    name = re.sub(r"[^A-Za-z0-9._+-]+", "-", unaccented).strip("._+-")[:_NAME_MAX] or "run"
    return f"{name}-run" if name == _LATEST else name


def _can_name_a_folder(name: str) -> bool:
    return bool(_NAME.match(name)) and name != _LATEST and len(name) <= _GIVEN_NAME_MAX


def _remove_tree(folder: Path) -> None:
    """Remove what can be removed of `folder`, also below folders that a program made read-only."""
    # Once the folder is gone, its name is free for the next run of another process. So only a
    # removal that has failed may look at that name again.
    try:
        shutil.rmtree(folder)
    except OSError:
        if not is_folder(folder):
            return
        for path in chain([folder], (path for path, _ in entries_below(folder))):
            if is_folder(path):
                with suppress(OSError):
                    path.chmod(0o700)
        shutil.rmtree(folder, ignore_errors=True)


def open_run(path: Path) -> RunFolder:
    """Return the run at `path`; links are followed. Raises NotARunFolder with the reason, and
    NewerFormat.
    """
    resolved = path.resolve()
    if not resolved.exists():
        raise NotARunFolder(f"{path}: there is no such folder")
    refuse_newer_folder(resolved)
    if not (resolved / "scenario.toml").is_file():
        raise NotARunFolder(f"{path} is not a run folder: it has no scenario.toml")
    return RunFolder(resolved)


def refuse_newer_folder(folder: Path) -> None:
    """Raise NewerFormat if a newer release has stored `folder`; its results have the number."""
    with suppress(OSError, msgspec.MsgspecError):  # their reader says what is wrong with them
        numbers = msgspec.json.decode((folder / "results.json").read_bytes(), type=_Formats)
        refuse_newer(msgspec.structs.asdict(numbers), folder)


class _Formats(msgspec.Struct):
    format: int | str | None = None
    stored_format: int | None = None


def read_check_or_exploration(folder: Path) -> dict[str, Any]:
    """Read the ``results.json`` of either. Raises NotARunFolder and NewerFormat."""
    file = folder / "results.json"
    try:
        stored = msgspec.json.decode(file.read_bytes(), type=dict[str, Any])
        return in_todays_form(stored, folder, migrated_check_or_exploration)
    except (OSError, msgspec.MsgspecError) as error:
        raise NotARunFolder(f"{file} is damaged: {error}") from None


def _is_link(folder: Path) -> bool:
    return folder.is_symlink() or folder.parent.is_symlink()


def hide_from_pytest(folder: Path) -> None:
    """Keep a pytest that lacks our plug-in from collecting `folder`. A ``conftest.py`` could do so
    too, but would take the place of the project's own in ``import conftest``.
    """
    note = b"# This is no virtual environment, but pytest leaves out a folder with this file.\n"
    write_atomically(folder / "pyvenv.cfg", note)


def link_or_copy(file: str | Path, copy: str | Path) -> None:
    """Make a hard link, which takes no space, or a copy where that is not possible."""
    try:
        Path(copy).hardlink_to(file)
    except OSError:
        shutil.copy2(file, copy)


def link_tree(folder: Path, copy: Path) -> None:
    """Do that for all in `folder`."""
    shutil.copytree(folder, copy, symlinks=True, copy_function=link_or_copy, dirs_exist_ok=True)


def withheld_rights(source: Path | None) -> int:
    """Return the mode bits of group and others, as far as they may not read the file `source`.

    A file of a stored run is also closed by the folder of that run.
    """
    if source is None or not source.is_file():
        return 0
    runs = [*takewhile(lambda path: RunFolder(path).results.exists(), source.resolve().parents)]
    return sum(
        rights
        for rights, read, enter in _CLASSES
        if not source.stat().st_mode & read or not all(run.stat().st_mode & enter for run in runs)
    )


def mode_like(source: Path | None) -> int:
    """Return the mode for a new file that is no more open than the file `source`."""
    return 0o666 & ~withheld_rights(source)
