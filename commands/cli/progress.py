"""Progress on standard error: a bar on a terminal, otherwise a line now and then.

Standard output holds results only, so that ``--json`` and pipes work.
"""

from __future__ import annotations

import re
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final, TextIO

from reprise.commands.campaign.run.progress import ProgressReporter, Silent
from reprise.commands.campaign.run.sign_of_life import PROGRESS_THREAD, shown_otherwise
from reprise.commands.cli.terminal import guarded_streams, unguarded
from reprise.harness.history.shown import printable

PLAIN_LINE_INTERVAL_NS: Final = 5_000_000_000
_COLUMNS_FOR_A_BAR: Final = 70
_TICK_S: Final = 1.0
_FIRST_TICK_S: Final = 10.0
"""Quick seeds have results before that, and need no other line."""


class PlainProgress:
    """Progress as lines, such as ``searching: 40 of 100 seeds done  3 failed``.

    They come less and less often, and when the words of the note change.
    """

    def __init__(
        self,
        what: str,
        total: int,
        stream: TextIO,
        now_ns: Callable[[], int] = time.monotonic_ns,
        unit: str = "",
    ) -> None:
        self._unit = unit
        self._what = what
        self._total = total
        self._stream = stream
        self._now_ns = now_ns
        self._next_ns = 0
        self._interval_ns = PLAIN_LINE_INTERVAL_NS
        self._phase, self._done = "", 0

    def at(self, done: int, note: str = "") -> None:
        now_ns = self._now_ns()
        before, self._phase = self._phase, re.sub(r"\d+", "", note)
        is_first_or_last = done != self._done and (not self._done or done == self._total)
        self._done = done
        if now_ns < self._next_ns and not is_first_or_last and self._phase == before:
            return
        self._next_ns = now_ns + self._interval_ns
        self._interval_ns = min(2 * self._interval_ns, 12 * PLAIN_LINE_INTERVAL_NS)
        self.say(self._counted(done) + (f"  {note}" if note else ""))

    def _counted(self, done: int) -> str:
        if not self._unit:
            return f"{self._what} {done}/{self._total}".removesuffix("/0")
        amount = f"{done} of {self._total}" if self._total else f"{done}"
        plural = "" if (self._total or done) == 1 else "s"
        return f"{self._what}: {amount} {self._unit}{plural} done"

    def say(self, line: str) -> None:
        print(line, file=self._stream, flush=True)


@contextmanager
def progress(what: str, total: int, *, quiet: bool, unit: str = "") -> Iterator[ProgressReporter]:
    """Show progress for `total` steps of `what` (``"searching"``) until the block ends.

    A `total` of 0 means unknown. `unit` says what is counted, unless `what` or the notes do.
    """
    if quiet or sys.stderr is None:
        yield Silent()
    elif not sys.stderr.isatty():
        yield PlainProgress(what, total, sys.stderr, unit=unit)
    else:
        with _rich(what, total, unit) as bar:
            yield bar


@contextmanager
def ticking(bar: ProgressReporter, budget_s: float | None) -> Iterator[Callable[[int, str], None]]:
    """Yield a function like `ProgressReporter.at`; between calls `bar` shows that time passes."""
    began_s, over, turn = time.monotonic(), threading.Event(), threading.Lock()
    last = (0, "")

    def at(done: int, note: str) -> None:
        nonlocal last
        of_budget = f" of {budget_s:g} s" if budget_s else ""
        spent = f"{time.monotonic() - began_s:.0f} s{of_budget}"
        with turn:
            last = max(last, (done, note))
            bar.at(last[0], ", ".join(filter(None, [last[1], spent])))

    def tick() -> None:
        over.wait(_FIRST_TICK_S)
        while not over.is_set():
            at(*last)
            over.wait(_TICK_S)

    thread = threading.Thread(target=tick, name=PROGRESS_THREAD, daemon=True)
    thread.start()
    try:
        yield at
    finally:
        over.set()
        thread.join()


@contextmanager
def _rich(what: str, total: int, unit: str) -> Iterator[ProgressReporter]:
    from rich.console import Console
    from rich.progress import BarColumn, MofNCompleteColumn, TextColumn, TimeElapsedColumn
    from rich.progress import Progress as Bar
    from rich.table import Column

    def words(text: str, style: str = "none") -> TextColumn:
        # Rich narrows the columns that may wrap, and leaves the numbers whole.
        return TextColumn(text, style=style, markup=False, table_column=Column())

    console = Console(file=unguarded(sys.stderr))
    columns = (
        words("{task.description}"),
        *([BarColumn(console.width // 5)] if console.width >= _COLUMNS_FOR_A_BAR else []),
        MofNCompleteColumn(table_column=Column(no_wrap=True)),
        TextColumn(f"{unit}s" if unit else ""),
        TimeElapsedColumn(table_column=Column(no_wrap=True)),
        words("{task.fields[note]}", "dim"),
    )
    threads = {*threading.enumerate()}
    # The bar takes over both streams, to print above itself.
    with Bar(*columns, console=console) as bar, guarded_streams(), shown_otherwise():
        for thread in {*threading.enumerate()} - threads:
            thread.name = PROGRESS_THREAD
        task = bar.add_task(printable(what), total=total or None, note="")

        class _Terminal:
            def at(self, done: int, note: str = "") -> None:
                bar.update(task, completed=done, note=printable(note))

            def say(self, line: str) -> None:
                bar.console.print(printable(line), markup=False, highlight=False)

        yield _Terminal()
