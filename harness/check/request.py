"""One request of `reprise check`: a file, and how its history is to be understood.

`CheckRequest` loads the history as its model needs it, in columns or as operations. What had to be
understood in a special way is in `notes`.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from copy import copy
from functools import cached_property
from pathlib import Path
from typing import Any, Final

import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from reprise.harness.check.operations import Specs, is_compared, problem_with
from reprise.harness.checkers.checker import Verdict
from reprise.harness.formats.catalogue import (
    FORMATS,
    events_located,
    load_columns,
    load_operations,
    origin_of,
)
from reprise.harness.formats.source import HistorySource
from reprise.harness.history.columns import (
    NIL,
    OK,
    Columns,
    Misfit,
    columns_of,
    held_columns_of,
    left_out,
    pairs_of,
    rises,
    rows_against_time,
)
from reprise.harness.history.conventions import Convention, independent
from reprise.harness.history.joint import CHOOSE_A_MODEL, part_of, require_workload, workloads_among
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.paired import paired
from reprise.harness.history.stores import require_one_store

STIMULUS: Final = "stimulus"
"""The invariant in findings of a checker that had nothing to judge."""


class CheckRequest:
    """A history to be judged. `consistency_models` is empty if none was named; `anomalies` are
    forbidden in addition, or with `anomalies_only` instead of a default model.

    `initial` is the value of registers before the first write, or `ANY_INITIAL`. With `silent_nil`
    reads of nil are left out (None: see `with_either_nil`). `settings` are arguments of the
    checker, by name. Of a joint run only the operations of `workload` count.
    """

    def __init__(
        self,
        path: Path,
        *,
        format_name: str,
        specs: Specs,
        keyed: bool,
        budget_s: float,
        consistency_models: Sequence[str] = (),
        anomalies: Sequence[str] = (),
        anomalies_only: bool = False,
        initial: Any = None,
        silent_nil: bool | None = None,
        settings: Mapping[str, Any] | None = None,
        workload: str = "",
    ) -> None:
        self.workload = workload
        self.path = path
        self.format_name = format_name
        self.format = FORMATS[origin_of(path, format_name)]
        """The format whose conventions hold: that of the original, if `path` was converted."""
        self.keyed = keyed or self.format.keyed
        self.budget_s = budget_s
        self.consistency_models = tuple(consistency_models)
        self.anomalies = tuple(anomalies)
        self.anomalies_only = anomalies_only
        self.initial = initial
        self._silent_nil = silent_nil
        self.is_cut_off = False
        self.settings = settings or {}
        self.torn = ""
        """The unfinished end of the file, which was dropped. Set by loading, as the next two."""
        self.goes_on = False
        """Whether processes continue after info."""
        self.notes: list[str] = []
        """How the file had to be understood."""
        self.specs = specs
        self._convention: Convention = independent(specs) if self.keyed else specs

    @cached_property
    def columns(self) -> Columns:
        """The history in columns. Raises HistoryDamaged with the line."""
        compared = is_compared(self.specs)
        found, source = load_columns(
            self.path,
            self.format_name,
            self._convention,
            compared=compared,
            workload=self.workload,
        )
        self._add_notes(source, found)
        return found

    @cached_property
    def operations(self) -> list[Operation]:
        """The operations of clients, whose values were checked. Raises HistoryDamaged."""
        found = self._load(held_columns_of)
        with self.refusing():
            for call in paired(found):
                in_completion, problem = problem_with(call, self.specs, keyed=self.keyed)
                if problem:
                    ended = in_completion and call.type != "info"
                    position = call.returned if ended else call.called
                    raise Misfit(position, f"({call.f} of process {call.process}) {problem}")
        return [operation for operation in found if operation.process != NEMESIS]

    @cached_property
    def transactions(self) -> list[Operation]:
        """All operations. Only their pairs are checked, not their values."""
        return self._load(pairs_of)

    @cached_property
    def refused(self) -> npt.NDArray[np.int64] | None:
        """Rows of compare-and-sets that failed on another value; None if the format has none."""
        if not self.format.refusals:
            return None
        ends = [
            position
            for position, operation in enumerate(self._load(columns_of))
            if operation.f == "cas" and operation.type == "fail" and not operation.error
        ]
        return np.flatnonzero(np.isin(self.columns.returned, ends))

    def with_either_nil(self, judge: Callable[[npt.NDArray[np.int64] | None], Verdict]) -> Verdict:
        """Return the verdict on registers. `judge` takes the rows of reads that are left out.

        A read of nil saw that there is no value, or has an unknown result as in Knossos. Unless the
        request or the format says which, only a verdict that holds for both counts.
        """
        if self._silent_nil is False or (self._silent_nil is None and not self.format.silent_nil):
            return judge(None)
        reads = [code for code, name in enumerate(self.columns.fs) if name == "read"]
        rows = np.flatnonzero(np.isin(self.columns.f, reads) & (self.columns.result == NIL))
        if self._silent_nil:
            self.notes.append(f"reads of nil are left out, as in Knossos ({len(rows):,})")
            return judge(rows)
        strict = judge(None)
        if strict.valid is True or not len(rows):
            return strict
        lenient = judge(rows)
        if lenient.valid is False:
            return lenient
        if strict.valid is False:
            self.notes.append(
                "the history is invalid if a read of nil saw no value (--nil absent); "
                "if its result is unknown, as in Knossos, give --nil unknown"
            )
        return replace(strict, valid="unknown")

    def about(self, path: Path, *, is_cut_off: bool) -> "CheckRequest":
        """Return the same question about the history in `path`, which may lack its end."""
        other = copy(self)
        for loaded in ("columns", "operations", "transactions", "refused"):
            vars(other).pop(loaded, None)
        other.path, other.is_cut_off = path, is_cut_off
        return other

    def idle(self, verdict: Verdict) -> Verdict:
        """Return `verdict`, or valid if nothing could go wrong (see `passed`), with a note."""
        if not (self.columns.type == OK).any():
            return verdict
        verdict, missing = passed(verdict)
        notes = [f"nothing could have gone wrong: {what}" for what in missing]
        self.notes += [note for note in notes if note not in self.notes]
        return verdict

    def refusing(self) -> AbstractContextManager[None]:
        """Turn a `Misfit` inside the block into a HistoryDamaged with the line."""
        return events_located(self.path, self.format_name)

    def _load(self, encode: Callable[[list[Operation], Convention], Columns]) -> list[Operation]:
        """Return all operations, after `encode` has checked them and made the columns."""
        require_one_store(self.path)
        found, source = load_operations(self.path, self.format_name)
        if self.format_name == "jsonl" and (
            among := workloads_among(operation.f for operation in found)
        ):
            require_workload(self.workload, among, self.path, CHOOSE_A_MODEL)
            found = part_of(found, self.workload)
        with self.refusing():
            self.columns = encode(found, self._convention)
        self._add_notes(source, self.columns)
        if beside := left_out(self.columns.fs, self._convention):
            # Like those of the nemesis they keep their places, by which messages find their lines.
            return [
                replace(operation, process=NEMESIS) if operation.f in beside else operation
                for operation in found
            ]
        return found

    def _add_notes(self, source: HistorySource, columns: Columns) -> None:
        self.torn = source.torn
        self.goes_on = source.goes_on
        self.notes = [*source.notes]
        if beside := left_out(columns.fs, self._convention):
            self.notes.append(f"left out, as they are no part of the model: {', '.join(beside)}")
        if not rises(columns):
            self.notes.append("indexes occur twice in the file; the order of its lines counts")
        against = rows_against_time(columns) if self.format.timed else None
        if against is not None:
            first, second = (int(columns.called[row]) for row in against)
            self.notes.append(
                "the order of lines counts, and the times say otherwise: by them the operation of "
                f"event {second} ended before that of event {first} began"
            )


def passed(verdict: Verdict) -> tuple[Verdict, list[str]]:
    """Return `verdict`, but valid if only a stimulus was missing, and the messages that say which.

    Checkers return unknown if nothing could go wrong, for example if a counter was never read, so
    that an idle run of Reprise does not pass. A file is checked for violations, and shows none:
    Jepsen, Knossos and elle-cli call it valid.
    """
    missing = [found["what"] for found in verdict.evidence if found["invariant"] == STIMULUS]
    if verdict.valid != "unknown" or not missing or len(missing) < len(verdict.evidence):
        return verdict, []
    return replace(verdict, valid=True, evidence=[]), missing
