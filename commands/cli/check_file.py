"""Check one file for ``reprise check``: choose the model and format, check, print the result, write
the report.

`commands.cli.check` defines the options. `check` takes them as a `CheckOptions` and returns the
object that ``--json`` prints.

That object has ``valid``, ``file``, ``format``, ``model``, ``operations``, ``torn``, ``notes``,
``facts``, ``evidence`` and ``wall_s``. For an unreadable file it has ``valid`` (unknown), ``file``
and ``error``; for several files, ``valid`` and ``files``.
"""

from __future__ import annotations

import gc
import time
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click
import msgspec
import numpy as np

from reprise.cluster.atomic_files import write_atomically
from reprise.commands.cli.fitting import FAILURE_LINES, Block, Need, Verbatim, fitted
from reprise.commands.cli.headline import headline
from reprise.commands.cli.own_files import is_own, note_as_own, require_replaceable
from reprise.commands.cli.parameter_types import unknown_name
from reprise.commands.cli.restored_run import ask_across, restores_beside
from reprise.harness.check.models import CONVENTIONS, JUDGES, Judge
from reprise.harness.check.operations import ANY_INITIAL
from reprise.harness.check.request import CheckRequest
from reprise.harness.checkers.transactions.lattice import MODELS, anomalies_by_name, forbidden_by
from reprise.harness.checkers.transactions.models import ALIASES, INSTEAD
from reprise.harness.errors import RunFailed, UserMistake
from reprise.harness.formats.catalogue import FORMATS, detect, find_history
from reprise.harness.formats.source import TOO_DEEP
from reprise.harness.history.columns import NEVER, Columns, without_collector
from reprise.harness.history.joint import OF_CONVENTION
from reprise.harness.history.shown import printable, short_lines, shortened
from reprise.harness.history.text import as_text
from reprise.harness.history.values import Keyword, plain
from reprise.harness.run_result import CheckResult
from reprise.harness.store import mode_like, refuse_newer_folder
from reprise.harness.version import FORMAT

if TYPE_CHECKING:
    from reprise.reports.check_page import FindingOperations
    from reprise.reports.svg import Bar


_PAGE: Final = "report.html"

FINDINGS_SHOWN: Final = 5
NAMES_SHOWN: Final = 4
NEAR_MAX: Final = 16
"""Further operations that the picture of a finding shows."""

SETTINGS = {
    "allow_negative_balances": "negative_balances",
    "group_size": "group_size",
    "linearizable": "linearizable",
    "max_holds": "holds_max",
    "total_amount": "total",
}
"""Option of the command -> its name in `CheckOptions.settings`."""
_SETTINGS: Final = {setting: f"--{name.replace('_', '-')}" for name, setting in SETTINGS.items()}


class CheckOptions(msgspec.Struct, frozen=True, kw_only=True):
    """The options of one ``reprise check``.

    `settings` holds arguments of the model's checker, by name, as far as they were given. The
    `initial` value ``"any"`` means that it is unknown. With `anomalies_only` there is no default
    consistency model.
    """

    model: str
    format_name: str = "auto"
    independent: bool = False
    budget_s: float = 60.0
    consistency_models: tuple[str, ...] = ()
    anomalies: tuple[str, ...] = ()
    anomalies_only: bool = False
    initial: Any = None
    silent_nil: bool | None = None
    settings: Mapping[str, Any] = {}


class CheckedFile(msgspec.Struct, frozen=True):
    """The results of one file, and its history."""

    results: CheckResult
    columns: Any


def check(path: Path, options: CheckOptions) -> CheckedFile:
    """Check one file.

    Raise UserMistake if it cannot be checked with these options, HistoryDamaged if it cannot be
    read.
    """
    with without_collector():
        checked = _check(path, options)
        gc.freeze()  # these objects live until the end; rescanning them took a third of the time
        return checked


def _check(path: Path, options: CheckOptions) -> CheckedFile:
    began_s = time.perf_counter()
    try:
        model = model_for(options)
        question = _check_request(path, options, model)
        restores = restores_beside(question.path)
        verdict = ask_across(restores, model, question) if restores else model.ask(question)
    except OSError as error:
        raise UserMistake(f"cannot read {path}: {error.strerror or error}") from None
    except RecursionError:
        raise UserMistake(f"{path}: {TOO_DEEP}") from None
    except MemoryError:
        raise RunFailed(f"not enough memory to check {path}") from None
    results = CheckResult(
        stored_format=FORMAT,
        valid=verdict.valid,
        file=str(path),
        format=question.format_name,
        model=options.model,
        words=model.words,
        operations=len(question.columns),
        torn=short_lines(question.torn),
        notes=[short_lines(note) for note in question.notes],
        facts=verdict.facts,
        evidence=[_shortened(found) for found in verdict.evidence],
        wall_s=round(time.perf_counter() - began_s, 3),
    )
    return CheckedFile(results, question.columns)


def _shortened(found: Mapping[str, Any]) -> dict[str, Any]:
    """Return a finding with short values; it keeps all its operations and steps."""
    short: dict[str, Any] = shortened(dict(found))
    whole = {name: found[name] for name in ("operations", "steps") if name in found}
    short |= {name: [shortened(item) for item in items] for name, items in whole.items()}
    return short | {"what": short_lines(found["what"])}


def model_for(options: CheckOptions) -> Judge:
    """Return the model that `options` names. Raise UserMistake if the options do not fit it."""
    if options.model not in JUDGES:
        raise _unknown_model(options.model, JUDGES)
    model = JUDGES[options.model]
    if (options.consistency_models or options.anomalies) and not model.transactions:
        raise UserMistake(
            f"the model {options.model} has no consistency models; only models of transactions do"
        )
    if model.transactions and options.anomalies_only and not options.anomalies:
        raise UserMistake(
            "without a consistency model there is nothing to look for: "
            "name anomalies, such as -a G1c"
        )
    forbidden_by(options.consistency_models)
    anomalies_by_name(options.anomalies)
    for name in options.settings:
        if name not in model.settings:
            raise UserMistake(f"{_SETTINGS[name]} does not apply to the model {options.model}")
    if _is_any(options.initial):
        if not model.any_initial:
            able = ", ".join(name for name, judge in JUDGES.items() if judge.any_initial)
            raise UserMistake(
                f"--initial any does not apply to the model {options.model}, only to {able}"
            )
    elif options.initial is not None and not model.initial:
        other = "; it takes --initial any" if model.any_initial else ""
        raise UserMistake(
            f"--initial does not apply to the model {options.model}, only to registers{other}"
        )
    if options.silent_nil is not None and not model.nil:
        raise UserMistake(f"--nil does not apply to the model {options.model}, only to registers")
    if options.format_name not in {"auto", "json", *FORMATS}:
        raise unknown_name("format", options.format_name, ["auto", "json", *FORMATS])
    return model


def _is_any(initial: Any) -> bool:
    """Return whether `initial` is the word ``any``; the keyword of these letters is a value."""
    return isinstance(initial, str) and not isinstance(initial, Keyword) and initial == "any"


def _unknown_model(name: str, known: Iterable[str]) -> UserMistake:
    """Return the error for a model that does not exist, which may be a consistency model."""
    if name in INSTEAD:
        return UserMistake(f"no model {name!r}; {INSTEAD[name]}")
    if name in MODELS or name in ALIASES:
        return UserMistake(
            f"{name} is a consistency model of transactions: say --model list-append (or "
            f"rw-register) --consistency-models {name}"
        )
    return unknown_name("model", name, known)


def _check_request(path: Path, options: CheckOptions, model: Judge) -> CheckRequest:
    """Return the request for one file. Raise UserMistake if its format is unknown, and OSError."""
    refuse_newer_folder(path)
    path = find_history(path)
    name = options.format_name
    if name in {"auto", "json"}:
        name = detect(path)
        if options.format_name == "json" and "json" not in name:
            raise UserMistake(f"{path} is not JSON; it looks like {name}")
    return CheckRequest(
        path,
        format_name=name,
        specs=CONVENTIONS[model.convention],
        keyed=options.independent,
        budget_s=options.budget_s,
        consistency_models=options.consistency_models,
        anomalies=options.anomalies,
        anomalies_only=options.anomalies_only and not options.consistency_models,
        initial=ANY_INITIAL if _is_any(options.initial) else options.initial,
        silent_nil=options.silent_nil,
        settings=options.settings,
        workload=OF_CONVENTION.get(model.convention, ""),
    )


def result_line(results: CheckResult) -> str:
    """Return ``file<TAB>true``, as elle-cli and Knossos print it, or ``unreadable`` if the file has
    an error.
    """
    valid = "unreadable" if results.error else results.valid
    return f"{results.file}\t{valid if isinstance(valid, str) else str(valid).lower()}"


def print_check(results: CheckResult) -> None:
    """Print the verdict, time, facts and first findings of one file."""
    size = f"{results.operations:,} operations ({results.format}) in {results.wall_s:.2f} s"
    facts = [f"  {_describe_fact(fact, value)}" for fact, value in results.facts.items()]
    notes = [f"  note: {note}" for note in results.notes]
    if results.torn:
        notes.append(f"  ignored an incomplete last line: {results.torn[:40]!r}")
    blocks = [
        Block(Need.ALWAYS, [Verbatim(headline(results.valid, results.file, results.words, size))]),
        Block(Need.CONTEXT, facts),
        Block(Need.ALWAYS, notes),
    ]
    evidence = results.evidence
    for number, finding in enumerate(evidence[:FINDINGS_SHOWN]):
        first, *more = finding["what"].split("\n")
        lines = [f"  ! {first}", *(f"    {line}" for line in more)]
        blocks.append(Block(Need.EVIDENCE if number else Need.ALWAYS, lines))
    if len(evidence) > FINDINGS_SHOWN:
        count = f"  ! {len(evidence):,} findings in all; --json has each of them"
        blocks.append(Block(Need.ALWAYS, [count]))
    lines = [line for block in blocks for line in block.lines]
    if results.valid is False:  # one line is left for the report
        lines = fitted(blocks, FAILURE_LINES - 1, ", or give --json")
    click.echo("\n".join(lines))


def _describe_fact(fact: str, value: Any) -> str:
    label = fact.replace("_", " ")
    if isinstance(value, Mapping):
        return f"{label}: {', '.join(f'{count} {name}' for name, count in value.items()) or 'none'}"
    if isinstance(value, list):
        shown = [str(name) for name in value[:NAMES_SHOWN]]
        if len(value) > NAMES_SHOWN:
            shown.append(f"and {len(value) - NAMES_SHOWN} more")
        return f"{label}: {', '.join(shown) or 'none'}"
    return f"{value:>8,}  {label}" if type(value) is int else f"{label}: {value}"


def write_check_report(
    checked: CheckedFile,
    folder: Path,
    command: str,
    *,
    source: Path | None = None,
    is_new: bool = False,
) -> Path:
    """Write ``report.html``, ``results.json`` and a picture of each cycle into `folder`; return the
    HTML file. Raise UserMistake if a file of the user is in the way. No later check writes into a
    folder that `is_new`. The files are no more open than the history `source`.
    """
    files = {folder / name: content for name, content in _report_files(checked, command).items()}
    require_replaceable(files)
    for old_picture in filter(is_own, folder.glob("*/[0-9]*.svg")):
        old_picture.unlink()
    for file, content in files.items():
        file.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(file, content, mode_like(source))
        if not is_new:
            note_as_own(file)
    return folder / _PAGE


def keep_history(history: Path, folder: Path) -> Path:
    """Copy a history into the folder of its report, so that this can be sent; return the copy."""
    copy = folder.absolute() / "checked" / history.name
    copy.parent.mkdir(parents=True, exist_ok=True)
    write_atomically(copy, history.read_bytes(), mode_like(history))
    return copy


def _report_files(checked: CheckedFile, command: str) -> dict[str, bytes]:
    """Return the files of a report by their names. The page comes last, as it needs the others."""
    from reprise.reports.check_page import FINDINGS_MAX, render_check
    from reprise.reports.svg import cycle

    results = checked.results
    evidence = results.evidence[:FINDINGS_MAX]
    encoded = msgspec.json.encode(results.as_json(), enc_hook=plain)
    files = {"results.json": msgspec.json.format(encoded, indent=2) + b"\n"}
    counts: dict[str, int] = {}
    for finding in evidence:
        operations = [
            operation
            for operation in finding.get("operations", ())
            if isinstance(operation, Mapping)
        ]
        picture = cycle(finding["steps"], operations) if finding.get("steps") else ""
        if picture:
            name = str(finding.get("invariant", "cycle"))
            number = counts[name] = counts.get(name, -1) + 1
            standalone = picture.replace(
                "<svg ", '<svg xmlns="http://www.w3.org/2000/svg" fill="#fff" ', 1
            )
            files[f"{name}/{number}.svg"] = printable(standalone).encode()
    shown = [_operations_of(finding, checked.columns) for finding in evidence]
    return files | {_PAGE: render_check(results, shown, command).encode()}


def _operations_of(finding: Mapping[str, Any], columns: Columns) -> FindingOperations:
    """Return the operations that a finding names, and those that overlap them."""
    from reprise.reports.check_page import FindingOperations

    labels: dict[int, str] = {}
    failed = [{**finding["failed_write"], "name": "failed:"}] if "failed_write" in finding else []
    for operation in (*finding.get("operations", ()), *failed):
        if isinstance(operation, Mapping):
            invoked = operation.get("called", operation.get("invoked_index", -1))
            rows = np.flatnonzero(columns.called == invoked)
            label = f"{operation.get('name', '')} {_value_text(operation)}".strip()
        else:
            rows = np.flatnonzero(
                (columns.returned_index == operation) | (columns.returned == operation)
            )
            label = ""
        if len(rows):
            labels[int(rows[0])] = label
    if not labels:
        return FindingOperations()
    rows = np.array(sorted(labels))
    completed = (columns.returned < NEVER) & np.isin(columns.key, columns.key[rows])
    overlaps = np.zeros(len(columns), bool)
    for row in rows[:NEAR_MAX]:
        end = columns.returned[row] if columns.returned[row] < NEVER else columns.called[row]
        overlaps |= (columns.called <= end) & (columns.returned >= columns.called[row])
    near = np.flatnonzero(completed & overlaps)
    chosen = dict.fromkeys([*labels, *near[: NEAR_MAX + len(rows)].tolist()])
    return FindingOperations([_bar(columns, row, labels.get(row)) for row in chosen])


def _value_text(operation: Mapping[str, Any]) -> str:
    from reprise.reports.svg import in_words

    return str(operation.get("words") or in_words(operation.get("value")))


def _bar(columns: Columns, row: int, label: str | None) -> Bar:
    from reprise.reports.svg import Bar

    returned = int(columns.returned[row])
    return Bar(
        label=label or as_text(columns, row),
        process=int(columns.process[row]),
        begin=int(columns.called[row]),
        end=returned if returned < NEVER else -1,
        told=label is not None,
    )
