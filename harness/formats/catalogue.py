"""The table of formats, and how the format of a file is detected.

To add a format, write a module with a reader and add it to `FORMATS`. The first format whose
pattern matches the beginning of a file is chosen, so a specific pattern must stand before a general
one.
"""

import io
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import msgspec
import numpy as np

from reprise.harness.errors import UserMistake
from reprise.harness.formats import (
    awdit,
    cobra,
    dbcop,
    dbcop_json,
    edn_scanned,
    elle_json,
    jepsen_edn,
    jepsen_text,
    jsonl,
    plume,
    porcupine_json,
    porcupine_kv,
)
from reprise.harness.formats.origin import CAN_NOTE, noted_origin
from reprise.harness.formats.source import HEAD_BYTES, HistorySource
from reprise.harness.formats.unpacking import open_decoded
from reprise.harness.history.columns import (
    Columns,
    Events,
    Misfit,
    columns,
    events_from,
    without_collector,
)
from reprise.harness.history.conventions import Convention
from reprise.harness.history.joint import (
    CHOOSE_A_MODEL,
    plain_name,
    require_workload,
    workload_of,
    workloads_among,
)
from reprise.harness.history.journal import HistoryDamaged
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.stores import require_one_store


class Format(msgspec.Struct, frozen=True, kw_only=True):
    """One format.

    * `begins` matches the beginning of its files, if they are text.
    * `keyed`: values are always [key, value].
    * `timed`: the order of operations is their order in time.
    * `refusals`: a compare-and-set that failed without an error saw another value.
    * `silent_nil`: a register's read of nil may have an unknown result, as in Knossos.
    * `as_knossos`: the value of a write's completion counts, see `harness.history.written`.
    * `unit`: what line numbers in messages count.
    """

    read: Callable[[HistorySource], Iterator[Operation]]
    begins: re.Pattern[str]
    keyed: bool = False
    timed: bool = True
    refusals: bool = False
    silent_nil: bool = False
    as_knossos: bool = False
    unit: str = "line"
    read_events: Callable[[HistorySource], Events] | None = None
    """A faster reader that returns the same events without creating operations."""

    @property
    def conventions(self) -> tuple[bool, ...]:
        """What it means by a history. Formats with equal conventions differ only in syntax."""
        return self.keyed, self.timed, self.refusals, self.silent_nil, self.as_knossos


# Before Python 3.11.5, a possessive group without `|(?!)` keeps what its failed round has read.
_BLANK: Final = r"[\s,]*+(?:;[^\n]*+\n[\s,]*+|(?!))*+"
_RECORD: Final = r"(?:#[\w.-]+\s*)?"
_MAP: Final = rf"(?:#?\^:|(?:#?\^)?{_RECORD}\{{{_BLANK}:)"
_VECTOR: Final = r"\[\s*:?[\w-]+\s*,?\s*:(?:invoke|ok|fail|info)\b"
_NEVER_MATCHES: Final = re.compile(r"(?!)")

FORMATS: Final[dict[str, Format]] = {
    "porcupine-json": Format(
        read=porcupine_json.read,
        begins=re.compile(r'\s*\[?\s*\{\s*"(?:ClientId|Input|Call|Output|Return|Metadata)"\s*:'),
        keyed=True,
        unit="operation",
    ),
    "dbcop": Format(read=dbcop.read, begins=dbcop_json.BEGINS, timed=False, unit="transaction"),
    "jsonl": Format(
        read=jsonl.read, begins=re.compile(r'\s*\{\s*"'), read_events=jsonl.read_events
    ),
    "elle-json": Format(
        read=elle_json.read,
        begins=re.compile(r'\s*\[\s*(?:\{\s*"|\])'),
        silent_nil=True,
        as_knossos=True,
    ),
    "porcupine-kv": Format(
        read=porcupine_kv.read,
        begins=re.compile(_BLANK + r"\{[^{}]*:f :(?:get|put|append), :key\s"),
        keyed=True,
    ),
    "edn": Format(
        read=jepsen_edn.read,
        silent_nil=True,
        as_knossos=True,
        read_events=edn_scanned.read_events,
        begins=re.compile(
            f"{_BLANK}(?:[\\[(]{_BLANK})?(?:{_MAP}|{_VECTOR})|{_BLANK}(?:\\[\\s*\\]|\\(\\s*\\))\\s*\\Z"
        ),
    ),
    "log": Format(read=jepsen_text.read, begins=jepsen_text.LOG, refusals=True),
    "text": Format(
        read=jepsen_text.read,
        silent_nil=True,
        as_knossos=True,
        begins=re.compile(r"\s*\S+[ \t]+:(?:invoke|ok|fail|info)\s"),
    ),
    "plume": Format(read=plume.read, begins=re.compile(r"\s*[rwRW]\("), timed=False),
    "awdit": Format(
        read=awdit.read,
        begins=re.compile(r"\s*(?:[rwRW]\s+\S+\s+\S+\s|-+\s*\n|=+\s*\n)"),
        timed=False,
    ),
    "cobra": Format(read=cobra.read, begins=_NEVER_MATCHES, timed=False, unit="transaction"),
}
"""Every format that can be read."""


KEPT: Final = ("history.jsonl", "history.edn", "history.txt", "history.bincode")
"""Names of the history in a run folder of Reprise, Jepsen and dbcop."""


def find_history(path: Path) -> Path:
    """Return the history in the run folder `path`. Return `path` itself if it is a file, or holds
    Cobra's logs or a report of etcd's robustness tests.

    Raise UserMistake if there is no history, or only that of one client among several.
    """
    report = porcupine_json.report_around(path)
    if report is not None:
        raise UserMistake(
            f"{path} holds the operations of one client, and the others belong to the same "
            f"history: check the folder {report}"
        )
    if not path.is_dir():
        return path
    for name in KEPT:
        if (path / name).is_file():
            return path / name
    if cobra.logs_of(path) or porcupine_json.clients_of(path):
        return path
    raise UserMistake(
        f"{path} contains no history: no {', '.join(KEPT)}, no logs of Cobra, and no "
        f"{porcupine_json.OF_CLIENTS} of etcd's robustness tests"
    )


def detect(path: Path) -> str:
    """Return the name of the format of `path`. Raise UserMistake if it is unknown, and OSError."""
    if path.is_dir():
        return "porcupine-json" if porcupine_json.clients_of(path) else "cobra"
    with open_decoded(path, HEAD_BYTES) as file:
        content = file.read(HEAD_BYTES)
    if b"\0" in content:
        if dbcop.fits(content):
            return "dbcop"
        raise UserMistake(
            f"{path} is a binary file, but not in a known binary format (dbcop, cobra); "
            "if it is an archive, unpack it first"
        )
    head = content.decode(errors="replace").removeprefix("\ufeff")
    if not head.strip():
        raise UserMistake(f"{path} is empty")
    for name, known in FORMATS.items():
        if known.begins.match(head):
            return name
    beginning = head.lstrip()[:40].splitlines()[0]
    raise UserMistake(
        f"{path}: no known format begins with {beginning!r}; choose one of {', '.join(FORMATS)}"
    )


def origin_of(path: Path, name: str) -> str:
    """Return the format from which `path` was converted, or else its own, which is `name`."""
    if name not in CAN_NOTE or path.is_dir():
        return name
    with open_decoded(path, HEAD_BYTES) as file:
        origin = noted_origin(file.read(HEAD_BYTES))
    return origin if origin in FORMATS else name


@contextmanager
def opened(path: Path, name: str) -> Iterator[HistorySource]:
    """Open `path` as a `HistorySource` for the format `name`. Raise OSError and UserMistake."""
    unit = FORMATS[name].unit
    if path.is_dir():
        yield HistorySource(io.BytesIO(), path, unit)
        return
    with open_decoded(path) as file:
        yield HistorySource(file, path, unit)


def load_operations(path: Path, name: str) -> tuple[list[Operation], HistorySource]:
    """Return all operations of `path`, and the source with its notes. Raise HistoryDamaged."""
    with opened(path, name) as source, without_collector():
        return list(FORMATS[name].read(source)), source


def load_columns(
    path: Path, name: str, convention: Convention, *, compared: bool = True, workload: str = ""
) -> tuple[Columns, HistorySource]:
    """Return the history of `path` in columns, and its source. Raise HistoryDamaged with the line
    number.

    `compared` has the meaning that it has in `columns`. Of a joint run only `workload` counts.
    """
    require_one_store(path)
    with events_located(path, name), opened(path, name) as source:
        events, as_knossos = _read_events(source, name), FORMATS[origin_of(path, name)].as_knossos
        if name == "jsonl" and (among := workloads_among(events.fs)):
            require_workload(workload, among, path, CHOOSE_A_MODEL)
            events = _part_of(events, workload)
        return columns(events, convention, compared=compared, as_knossos=as_knossos), source


def _part_of(events: Events, workload: str) -> Events:
    """Return `events` as `harness.history.joint.part_of` does."""
    others = np.array([workload_of(f) not in ("", workload) for f in events.fs])
    return msgspec.structs.replace(
        events,
        process=np.where(others[events.f], NEMESIS, events.process),
        fs=[plain_name(f) if workload_of(f) == workload else f for f in events.fs],
    )


@contextmanager
def events_located(path: Path, name: str) -> Iterator[None]:
    """Turn a `Misfit` inside the block into a HistoryDamaged with the line number in `path`."""
    try:
        yield
    except Misfit as misfit:
        line = _line_of(path, name, misfit.position)
        unit = FORMATS[name].unit
        raise HistoryDamaged(f"{path}: {unit} {line} {misfit.what}") from None


def _read_events(source: HistorySource, name: str) -> Events:
    known = FORMATS[name]
    return known.read_events(source) if known.read_events else events_from(known.read(source))


def _line_of(path: Path, name: str, position: int) -> int:
    """Return the line of the event number `position`, by reading the file again."""
    with opened(path, name) as source:
        for number, _ in enumerate(FORMATS[name].read(source)):
            if number == position:
                return source.line
    raise AssertionError("the second reading gave fewer events than the first")
