"""``reprise convert``: write a history in the format of another tool."""

from __future__ import annotations

import io
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, BinaryIO, Final, cast

import click

from reprise.commands.cli.help_page import Command
from reprise.commands.cli.parameter_types import unknown_name
from reprise.harness.errors import UserMistake
from reprise.harness.history.joint import OF_CONVENTION, part_of, require_workload, workloads_among
from reprise.harness.history.operation import BESIDE_THE_LOAD, Operation
from reprise.harness.history.shown import printable
from reprise.harness.history.stores import require_one_store
from reprise.harness.store import refuse_newer_folder

VIEWER: Final = "porcupine"
"""The format that is not a history: the data of Porcupine's viewer."""


@click.command(
    name="convert",
    cls=Command,
    example="convert store/latest/history.jsonl --to edn --out history.edn",
)
@click.argument("file", type=click.Path(path_type=Path))
@click.option(
    "--to",
    required=True,
    metavar="F",
    help=f"Format to write: edn, jsonl, plume, awdit, or {VIEWER} (data for its viewer).",
)
@click.option(
    "-f",
    "--format",
    "format_name",
    default="auto",
    show_default=True,
    metavar="F",
    help="Format of FILE, as for check.",
)
@click.option(
    "-m", "--model", metavar="M", help=f"{VIEWER}: the model of the history, as for check."
)
@click.option("--independent", is_flag=True, help=f"{VIEWER}: values are [key, value] pairs.")
@click.option("--workload", metavar="W", help="Of a run with several workloads: the one to write.")
@click.option(
    "--out",
    type=click.Path(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="File to write (default: standard output).",
)
def command(file: Path, **values: Any) -> int:
    """Write the history in FILE in another format.

    edn is read by Jepsen, Knossos and elle-cli, plume by Plume, awdit by AWDIT.
    """
    out: Path | None = values["out"]
    try:
        if out is None:
            _convert(file, values, cast(BinaryIO, _StandardOutput()))
            return 0
        with _replacing(out, file) as opened:
            _convert(file, values, opened)
    except OSError as error:
        where = f"{error.filename}: " if error.filename else ""
        raise UserMistake(f"cannot convert {file}: {where}{error.strerror}") from None
    except RecursionError:
        from reprise.harness.formats.source import TOO_DEEP

        raise UserMistake(f"{file}: {TOO_DEEP}") from None
    return 0


class _StandardOutput(io.RawIOBase):
    """Takes whole lines of UTF-8, and escapes their control characters as JSON and EDN do."""

    def write(self, lines: Any) -> int:
        return sys.stdout.buffer.write(printable(lines.decode()).encode())


@contextmanager
def _replacing(out: Path, file: Path) -> Iterator[BinaryIO]:
    """Open a temporary file that replaces `out` when it is complete, so that no half history is
    left. It is no more open than the history in `file`.

    Devices are opened directly. Raise UserMistake if `out` is a file of the user.
    """
    from reprise.cluster.atomic_files import replacing
    from reprise.commands.cli.own_files import note_as_own, require_replaceable
    from reprise.harness.formats.catalogue import find_history
    from reprise.harness.store import mode_like

    if out.exists() and not out.is_file():
        with out.open("wb") as opened:
            yield opened
        return
    require_replaceable([out])
    with replacing(out, mode_like(find_history(file))) as temporary, temporary.open("wb") as opened:
        yield opened
    note_as_own(out)


def _convert(file: Path, values: dict[str, Any], out: BinaryIO) -> None:
    """Write `file` to `out`. Raise UserMistake for wrong options and HistoryDamaged for an
    unreadable history.
    """
    from reprise.commands.cli.restored_run import restores_beside
    from reprise.harness.formats.catalogue import (
        FORMATS,
        detect,
        find_history,
        load_operations,
        origin_of,
    )
    from reprise.harness.formats.writers import WRITERS

    refuse_newer_folder(file)
    path = find_history(file)
    name = detect(path) if values["format_name"] == "auto" else values["format_name"]
    if name not in FORMATS:
        raise unknown_name("format", name, FORMATS)
    require_one_store(path)
    if restores_beside(path):
        raise UserMistake(
            f"the run of {path} has restored a backup, which no format can express: the writes "
            "that it took back would count as lost. Give the run itself to check"
        )
    if values["to"] == VIEWER:
        _to_viewer(path, name, values, out)
        return
    if values["to"] not in WRITERS:
        raise unknown_name("format to write", values["to"], [*WRITERS, VIEWER])
    operations, _ = load_operations(path, name)
    among = workloads_among(operation.f for operation in operations) if name == "jsonl" else []
    if among and (values["workload"] or values["to"] != "jsonl"):
        require_workload(values["workload"], among, path, "choose one with --workload")
        operations = part_of(operations, values["workload"], places=False)
    elif values["workload"]:
        raise UserMistake(f"{path} has only one workload; leave out --workload")
    if name == "jsonl" and values["to"] != "jsonl":
        operations = _of_the_workload(operations)
    try:
        _write(operations, values["to"], origin_of(path, name), out)
    except TypeError as error:
        raise UserMistake(f"{path} cannot be written as {values['to']}: {error}") from None


def _write(operations: list[Operation], to: str, origin: str, out: BinaryIO) -> None:
    """Write `operations`, which have the conventions of `origin`, in the format `to`."""
    from reprise.harness.formats.catalogue import FORMATS
    from reprise.harness.formats.origin import CAN_NOTE, with_origin
    from reprise.harness.formats.writers import WRITERS

    if to in CAN_NOTE and FORMATS[origin].conventions != FORMATS[to].conventions:
        lines = io.BytesIO()
        WRITERS[to](operations, lines)
        out.write(with_origin(lines.getvalue(), to, origin))
        return
    WRITERS[to](operations, out)
    if FORMATS[origin].timed and not FORMATS[to].timed:
        click.echo(f"reprise: the real time is left out, because {to} cannot express it", err=True)


def _of_the_workload(operations: list[Operation]) -> list[Operation]:
    """Return `operations` without those beside the load, at which other tools would stop."""
    beside = [
        *dict.fromkeys(operation.f for operation in operations if operation.f in BESIDE_THE_LOAD)
    ]
    if beside:
        click.echo(f"reprise: left out, as no other tool knows them: {', '.join(beside)}", err=True)
    return [operation for operation in operations if operation.f not in beside]


def _to_viewer(path: Path, name: str, values: dict[str, Any], out: BinaryIO) -> None:
    from reprise.harness.check.models import CONVENTIONS, JUDGES
    from reprise.harness.formats.catalogue import FORMATS, load_columns, origin_of
    from reprise.harness.formats.porcupine_viewer import write
    from reprise.harness.history.conventions import independent

    if values["model"] is None:
        raise UserMistake(f"--to {VIEWER} needs --model, which defines how operations are read")
    if values["model"] not in JUDGES:
        raise unknown_name("model (--model)", values["model"], JUDGES)
    of_model = JUDGES[values["model"]].convention
    convention, workload = CONVENTIONS[of_model], OF_CONVENTION.get(of_model, "")
    keyed = values["independent"] or FORMATS[origin_of(path, name)].keyed
    columns, _ = load_columns(
        path, name, independent(convention) if keyed else convention, workload=workload
    )
    write(columns, out)
