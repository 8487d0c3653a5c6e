"""``reprise check``: its options, and the loop over files. `commands.cli.check_file` checks a
single file.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from functools import cache
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, BinaryIO, Final

import click
import msgspec

from reprise.cluster.command_name import stored_command
from reprise.commands.cli.exit_codes import Exit, exit_for
from reprise.commands.cli.find_run import StoredPath
from reprise.commands.cli.help_page import Command
from reprise.commands.cli.parameter_types import DURATION, LIST_OR_NOTHING
from reprise.harness.checkers.checker import merge_valid
from reprise.harness.errors import RunFailed, UserMistake
from reprise.harness.run_result import CheckResult

BUDGET_S: Final = 60.0

STANDARD_INPUT: Final = Path("-")

PIPED_BYTES_MAX: Final = 1 << 32
"""Maximum size of a history from standard input or a pipe, which is copied to a file."""

KEPT_BYTES_MAX: Final = 64_000_000
"""Maximum size of a history that has not passed, of which the folder of its report gets a copy."""


@click.command(
    name="check",
    cls=Command,
    example="check history.edn --model list-append",
    common="--model --consistency-models --independent --format --json",
)
@click.argument(
    "files", nargs=-1, required=True, metavar="FILE...", type=StoredPath(path_type=Path)
)
@click.option(
    "-m",
    "--model",
    required=True,
    metavar="M",
    help="Model to check the history against, from the list above.",
)
@click.option(
    "-f",
    "--format",
    "format_name",
    default="auto",
    show_default=True,
    metavar="F",
    help="Format of the files: jsonl, edn, json, log, text, elle-json, porcupine-kv, "
    "porcupine-json, plume, awdit, dbcop, cobra.",
)
@click.option(
    "-c",
    "--consistency-models",
    type=LIST_OR_NOTHING,
    metavar="LIST",
    help="Consistency models for transactions (default: strict-serializable, or "
    "strong-session-serializable for a format without times); '': none, look for "
    "--anomalies alone.",
)
@click.option(
    "-a",
    "--anomalies",
    type=LIST_OR_NOTHING,
    default=(),
    metavar="LIST",
    help="Further anomalies that transactions must not show, such as G2-item.",
)
@click.option(
    "--independent", is_flag=True, help="Values are [key, value] pairs; check each key separately."
)
@click.option(
    "--initial",
    metavar="EDN",
    help="Initial value of registers (default: nil); any: unknown, as in an excerpt.",
)
@click.option(
    "--nil",
    type=click.Choice(["absent", "unknown"]),
    help="What a register's read of nil means: no value, or result unknown (default: no value; "
    "for Jepsen's formats the verdict is unknown if it depends on this).",
)
@click.option(
    "-g", "--group-size", type=click.IntRange(0), help="long-fork: number of registers per read."
)
@click.option("-o", "--total-amount", type=int, help="bank: total balance of all accounts.")
@click.option(
    "-n", "--allow-negative-balances", is_flag=True, help="bank: allow negative balances."
)
@click.option(
    "--linearizable",
    is_flag=True,
    help="set-full: no read may miss an element that was acknowledged or read before.",
)
@click.option(
    "--max-holds",
    type=click.IntRange(1),
    metavar="N",
    help="reentrant-mutex, fenced-lock: how often a holder may have the lock at once.",
)
@click.option(
    "--budget",
    "budget_s",
    type=DURATION,
    metavar="TIME",
    help="Roughly how long to search before the verdict is unknown. It is counted in steps, "
    "so a busy machine takes longer (default: 60s).",
)
@click.option(
    "-s",
    "--cycle-search-timeout",
    "budget_ms",
    type=click.IntRange(1),
    metavar="MS",
    help="The same in milliseconds, as in elle-cli.",
)
@click.option(
    "-d",
    "--out",
    "--directory",
    "out",
    type=click.Path(path_type=Path),
    metavar="DIR",
    help="Folder for the report: DIR, or DIR/NAME for several files.",
)
@click.option(
    "--store",
    type=click.Path(path_type=Path),
    default=Path("store"),
    show_default=True,
    metavar="DIR",
    help="Without --out, the report of a single file goes to DIR/check-MODEL/TIME.",
)
@click.option(
    "-p", "--plot-format", type=click.Choice(["svg"]), default="svg", help="Format of pictures."
)
@click.option(
    "--json",
    "--verbose",
    is_flag=True,
    help="Print the results as JSON on the last line of standard output.",
)
@click.option("--quiet", is_flag=True, help="Print no progress.")
@click.option(
    "-t",
    "--plot-timeout",
    "-b",
    "--max-plot-bytes",
    "--max-transfer",
    "ignored",
    type=int,
    expose_value=False,
    hidden=True,
    help="Accepted for elle-cli, without effect.",
)
def command(files: tuple[Path, ...], json: bool, quiet: bool, **values: Any) -> int:
    """Check the histories in FILE..., recorded by Reprise, Jepsen, Knossos, Porcupine, elle-cli,
    Plume, AWDIT, dbcop or Cobra.

    A FILE may also be the folder of a run, or - for standard input. For one file, print the
    verdict, findings and facts, and write a report. For several files, print a line each;
    unreadable files are reported and skipped.

    Models of linearizability: register, cas-register, multi-register, kv, append, set, queue
    (fifo-queue), unordered-queue, stack, counter, mutex, owner-mutex, reentrant-mutex.

    Models of transactions: list-append, rw-register.

    Other models (docs/checkers.md): set-full, total-queue, unique-ids, counter-bounds, bank,
    long-fork, fenced-lock, monotonic, sequential, causal-reverse, comments, kafka; causal,
    causal-convergence, causal-memory; session-guarantees, read-your-writes, monotonic-reads,
    monotonic-writes, writes-follow-reads, session-versions.
    """
    from reprise.commands.campaign.extras import fetch_compiler
    from reprise.commands.cli.check_file import check, model_for, print_check, result_line
    from reprise.commands.cli.error_handling import save_traceback
    from reprise.commands.cli.fitting import from_here
    from reprise.harness.checkers.linearizable.compiled import on_compilation, providing_compiler
    from reprise.harness.history.shown import short_lines
    from reprise.harness.history.values import plain

    options = _check_options(values)
    if files.count(STANDARD_INPUT) > 1:
        raise UserMistake("standard input can be read only once: give - one time")
    model_for(options)
    if not quiet:
        on_compilation(_print_compiling)
    all_results: list[CheckResult] = []
    worst = Exit.VALID
    copies = click.get_current_context().with_resource(ExitStack())
    for path in files:
        try:
            file = copies.enter_context(_regular_file(path))
            with providing_compiler(fetch_compiler):
                checked = check(file, options)
        except Exception as error:
            if len(files) == 1:
                raise
            mistake = isinstance(error, UserMistake)
            worst = max(worst, Exit.MISTAKE if mistake else Exit.INTERNAL)
            expected = isinstance(error, (UserMistake, RunFailed))
            message = short_lines(str(error)) if expected else save_traceback(error)
            click.echo(f"reprise: {message}", err=True)
            all_results.append(CheckResult(valid="unknown", file=str(path), error=message))
            click.echo(result_line(all_results[-1]))
            continue
        named = msgspec.structs.replace(checked.results, file=str(path))
        checked = msgspec.structs.replace(checked, results=named)
        all_results.append(checked.results)
        if len(files) > 1:
            click.echo(result_line(checked.results))
        else:
            print_check(checked.results)
        page = _write_report(checked, path, file, values, files)
        if page is not None and len(files) == 1:
            click.echo(from_here(f"  report: {page}"))
    valid = merge_valid([results.valid for results in all_results])
    if json:
        of_files = [results.as_json() for results in all_results]
        output = of_files[0] if len(files) == 1 else {"valid": valid, "files": of_files}
        click.echo(msgspec.json.encode(output, enc_hook=plain).decode())
    return max(worst, exit_for(valid))


@cache
def _print_compiling() -> None:
    """Explain a long silence, once."""
    click.echo(
        "reprise: compiling the checkers for this machine; only the first check of each kind "
        "takes so long",
        err=True,
    )


@contextmanager
def _regular_file(path: Path) -> Iterator[Path]:
    """Yield `path`, or a copy of standard input or a pipe: a history is read more than once."""
    standard_input = path == STANDARD_INPUT
    if not standard_input and (path.is_file() or path.is_dir() or not path.exists()):
        yield path
        return
    with TemporaryDirectory(prefix="reprise-") as folder:
        file = Path(folder) / "history"
        try:
            with file.open("wb") as copy, _stream(path) as stream:
                _copy(stream, copy, file)
            yield file
        except UserMistake as mistake:
            name = "standard input" if standard_input else str(path)
            raise UserMistake(str(mistake).replace(str(file), name)) from None


def _copy(stream: BinaryIO, copy: BinaryIO, file: Path) -> None:
    """Copy `stream` to `file`. Raise UserMistake if it does not end, or a line of it does not."""
    from reprise.harness.formats.source import BLOCK_BYTES, LINE_BYTES_MAX

    line = 0
    while block := stream.read(BLOCK_BYTES):
        copy.write(block)
        line = 0 if b"\n" in block or b"\r" in block else line + len(block)
        if line > LINE_BYTES_MAX:
            raise UserMistake(
                f"{file} has a line longer than the limit of {LINE_BYTES_MAX:,} bytes"
            )
        if copy.tell() > PIPED_BYTES_MAX:
            raise UserMistake(
                f"{file} is longer than the limit of {PIPED_BYTES_MAX:,} bytes; save it as a file"
            )


def _stream(path: Path) -> AbstractContextManager[BinaryIO]:
    """Open `path` or standard input. Raise UserMistake if that fails."""
    try:
        return nullcontext(sys.stdin.buffer) if path == STANDARD_INPUT else path.open("rb")
    except OSError as error:
        raise UserMistake(f"cannot read {path}: {error.strerror}") from None


def _write_report(
    checked: Any, path: Path, readable: Path, values: dict[str, Any], files: Sequence[Path]
) -> Path | None:
    """Write the report of a file, if one is wanted, and return its path. If that fails, print a
    warning: the verdict stands without it. `readable` has the content of `path`.
    """
    from reprise.commands.cli.check_file import keep_history, write_check_report
    from reprise.harness.formats.catalogue import find_history
    from reprise.reports.verdicts import portable_command

    folder = None
    try:
        folder = _report_folder(path, values, files)
        if folder is None:
            return None
        source = find_history(path) if path.is_dir() else path
        is_new = values["out"] is None
        history = source if readable == path else readable
        if is_new and checked.results.valid is not True and _is_small_file(history):
            named = keep_history(history, folder)
        else:
            named = path if path == STANDARD_INPUT else path.absolute()
        words = [str(named) if Path(word) == path else word for word in sys.argv[1:]]
        called = portable_command(stored_command(*words))
        return write_check_report(checked, folder, called, source=source, is_new=is_new)
    except UserMistake as mistake:
        location, reason = folder, str(mistake)
    except OSError as error:
        location, reason = folder or values["store"], error.strerror or str(error)
    except MemoryError:
        location, reason = folder, "not enough memory"
    click.echo(f"reprise: warning: no report was written to {location}: {reason}", err=True)
    return None


def _is_small_file(history: Path) -> bool:
    return history.is_file() and history.stat().st_size <= KEPT_BYTES_MAX


def _check_options(values: dict[str, Any]) -> Any:
    """Return the options as data. Raise UserMistake for an initial value that is not EDN, and for
    two budgets.
    """
    from reprise.commands.cli.check_file import SETTINGS, CheckOptions

    if values["budget_s"] and values["budget_ms"]:
        raise UserMistake(
            "--budget and --cycle-search-timeout set the same limit: give one of them"
        )
    budget_s = values["budget_s"] or (values["budget_ms"] or BUDGET_S * 1000) / 1000
    settings = {setting: values[name] for name, setting in SETTINGS.items()}
    return CheckOptions(
        model=values["model"],
        format_name=values["format_name"],
        independent=values["independent"],
        budget_s=budget_s,
        consistency_models=values["consistency_models"] or (),
        anomalies=values["anomalies"],
        anomalies_only=values["consistency_models"] == (),
        initial=_parse_initial(values["initial"]),
        silent_nil=None if values["nil"] is None else values["nil"] == "unknown",
        settings={
            name: value
            for name, value in settings.items()
            if value is not None and value is not False
        },
    )


def _parse_initial(text: str | None) -> Any:
    if text is None:
        return None
    from reprise.harness.formats.edn import EdnDamaged, read_form
    from reprise.harness.history.values import Keyword

    try:
        value, end = read_form(text)
    except EdnDamaged as error:
        raise UserMistake(f"--initial {text!r} is not an EDN value: {error}") from None
    if text[end:].strip():
        raise UserMistake(f"--initial {text!r} is more than one value")
    return Keyword(value) if type(value) is str and value == "any" else value


def _report_folder(path: Path, values: dict[str, Any], files: Sequence[Path]) -> Path | None:
    """Return the folder for the report of a file, or None for several `files` without ``--out``.

    Files with the same name, as in Jepsen's store, are numbered by their position in the command.
    """
    out: Path | None = values["out"]
    if len(files) > 1:
        same_name = [file for file in files if file.name == path.name]
        number = f"{files.index(path) + 1}-" if len(same_name) > 1 else ""
        return out / f"{number}{path.name}" if out else None
    if out:
        return out
    started = time.strftime("%Y%m%dT%H%M%S", time.gmtime())
    store: Path = values["store"]
    folder = store / f"check-{values['model']}" / f"{started}Z"
    numbers = count(2)
    while folder.exists():
        folder = folder.with_name(f"{started}Z-{next(numbers)}")
    return folder
