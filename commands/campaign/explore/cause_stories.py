"""Describe a failure that ``reprise explore`` has found. Its input is a crash state (the disk that
a crash could leave) that fails its check, reduced to the fewest lost file operations. The *story*
says which operations were kept and which were lost, shows those around them, and advises where an
fsync belongs.
"""

from __future__ import annotations

import errno
import re
from collections.abc import Hashable, Sequence

from reprise.cluster.ledger import legible
from reprise.cluster.masking.active_masks import masked
from reprise.cluster.worlds.disks.crash_images.losses import CrashState, image_of, needs_zeros
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.cluster.worlds.disks.file_kinds import file_kind
from reprise.cluster.worlds.disks.recorded_operations import SHIFTS, SYNCS, UNSEEN, FileOperation
from reprise.commands.campaign.explore.callers import Callers, function_of
from reprise.commands.campaign.explore.causes import ReducedCause
from reprise.commands.campaign.explore.symptom import Symptom
from reprise.harness.records.crash_causes import (
    NO_RECOVERY,
    NOT_ATOMIC,
    NOT_HANDLED,
    NOT_SYNCED,
    REORDERED,
    CrashCause,
    OperationSource,
)

_LOST_SHOWN, _OUTPUT_SHOWN = 4, 40
_DRAWN_NAME = re.compile(r"[0-9a-f]{16,}|(?<=[_.-])(?=\w*[A-Z0-9])[A-Za-z0-9]{6,}$|(?<=tmp)\w{6,}")
"""Hashes, and what mkstemp and its kin make up."""
_BEFORE, _OPERATIONS_SHOWN = 8, 60
_SECOND_RUN = ", in a second run"
_ZEROS = OperationSource("and leaves", "zeros in its place")


class CauseStories:
    """Describes the file operations of `disk`, and the failures of its crash states."""

    def __init__(self, disk: ReplayedDisk, callers: Callers) -> None:
        self._disk, self._operations, self._callers = disk, disk.operations, callers
        self._programs = {stack.program for stack in disk.recording.stacks} - {""}
        exclusive = {operation.path for operation in self._operations if operation.exclusive}
        self._renamed_to = {
            operation.source: operation.path
            for operation in self._operations
            if operation.kind in ("rename", "exchange") and operation.source in exclusive
        }
        """A temporary file may have any name, so it is known by the one that it gets."""

    def kind_of(self, index: int) -> Hashable:
        """Return what operations have in common that the same code makes on such a file."""
        return (*self.rough_kind_of(index), self.line("", index).named_line)

    def rough_kind_of(self, index: int) -> tuple[str, str]:
        """Return the same without looking up the source."""
        path = self._operations[index].path
        file = file_kind(_DRAWN_NAME.sub("0", self._renamed_to.get(path, path)))
        return self._operations[index].kind, f"new {file}" if path in self._renamed_to else file

    def cause(self, reduced: ReducedCause, lead: str = "after") -> CrashCause:
        """Return the story of a failure, which begins with the word `lead`."""
        state, story = reduced.state, self.crash(reduced.state, lead)
        if not state.lost:
            kind, advice = self._of_kill(state)
            if reduced.mended_at:
                story.append(self.line("and comes before", reduced.mended_at - 1))
        elif state.lost[0] == state.point - 1 and state.lost[0] in state.zeroed:
            kind = NOT_ATOMIC
            advice = (
                "no sync helps; let recovery drop an append that has zeros, by a checksum, "
                "or write a new file, sync it and rename it"
            )
        elif state.part is not None and state.point - 1 == state.lost[0]:
            kind = NOT_ATOMIC
            advice = (
                "no sync helps; let recovery drop a torn write, or restore it from another copy"
            )
        else:
            kind, advice = self._of_loss(state)
            advice = advice if reduced.minimal else "one of the lost operations needs a sync"
        return CrashCause(
            kind=kind,
            symptom=reduced.symptom.text,
            message=reduced.symptom.message,
            signature=reduced.symptom.cause,
            rough_message=reduced.symptom.rough_message,
            hang_s=reduced.symptom.hang_s,
            story=story,
            advice=advice,
            failures=reduced.failures,
            lines=self._lines(self._blamed(state)),
            entry=f"{kind}: {self._in_short(state)}",
            rough_entries={
                self._in_short(candidate): self._lines(self._blamed(candidate))
                for candidate in (state, *reduced.rough_states)
            },
            before_first_output=reduced.before_first_output,
            minimal=reduced.minimal,
            needs_zeros=needs_zeros(self._disk, state),
            operations=self.around(state),
        )

    def second_crash(self, reduced: ReducedCause, first: list[OperationSource]) -> CrashCause:
        """Return the story of a failure in a run that began on the image of the `first` crash."""
        cause = self.cause(reduced, "then, in the next run,")
        cause.story[:0] = first
        cause.entry += _SECOND_RUN
        cause.rough_entries |= {
            entry + _SECOND_RUN: lines for entry, lines in cause.rough_entries.items()
        }
        cause.needs_zeros |= _ZEROS in first
        if not reduced.state.lost:
            cause.advice = (
                "no sync helps; let recovery repair what the first crash has left, "
                "in one step and before it writes more"
            )
        return cause

    def no_recovery(self, state: CrashState, symptom: Symptom) -> CrashCause:
        """Return the story of an image on which the program itself fails."""
        return CrashCause(
            kind=NO_RECOVERY,
            symptom=symptom.text,
            message=symptom.message,
            signature=symptom.cause,
            rough_message=symptom.rough_message,
            hang_s=symptom.hang_s,
            story=self.crash(state),
            lines=self._lines(self._blamed(state)),
            entry=f"{NO_RECOVERY}: {self._in_short(state)}",
            rough_entries={
                f"{NO_RECOVERY}: {self._in_short(state)}": self._lines(self._blamed(state))
            },
            advice="the check accepts this image, but the program cannot go on with it",
            operations=self.around(state),
            before_first_output=not self._disk.output,
            needs_zeros=needs_zeros(self._disk, state),
        )

    def after_error(self, reduced: ReducedCause, failed: int) -> CrashCause:
        """Return the story of a failure that needs the error of the operation `failed`."""
        cause, operation = self.cause(reduced), self._operations[failed]
        if operation.short:
            error, how = self.line("after the short", failed), "short"
        else:
            error, how = self.line(f"after {errno.errorcode[operation.error]} at", failed), "failed"
        cause.entry = f"{NOT_HANDLED}: {how} {self._without_numbers(failed)}"
        cause.lines = self._lines([failed])
        cause.rough_entries[cause.entry] = cause.lines
        cause.kind, cause.story = NOT_HANDLED, [error, *self.crash(reduced.state, "then")]
        cause.advice = "acknowledge nothing that rests on a failed write"
        if operation.short:
            cause.advice = (
                "a write may store only a part, as on a full disk: "
                "check its count, and write the rest or take the part back"
            )
        elif operation.kind in SYNCS:
            cause.advice = (
                "a failed sync loses its data, and a later one does not store it: "
                "write it again, or stop"
            )
        cause.operations = self.around(reduced.state, since=failed)
        return cause

    def crash(self, state: CrashState, lead: str = "after") -> list[OperationSource]:
        """Return a crash in a few lines."""
        return self._losses(state, lead) + ([_ZEROS] if needs_zeros(self._disk, state) else [])

    def _losses(self, state: CrashState, lead: str) -> list[OperationSource]:
        last = state.point - 1
        if state.point == self._disk.recording.first_point:
            return [OperationSource(f"{lead} a crash", "before the first operation")]
        if state.part is not None and state.lost == (last,):
            first, end = state.part
            lost = OperationSource("and loses", f"its bytes [{first}+{end - first}]")
            return [self.line(f"{lead} a power loss that tears", last), lost]
        if state.lost == (last,):
            return [self.line(f"{lead} a power loss that loses", last)]
        if not state.lost:
            what = "power loss" if state.power else "kill"
            return [self.line(f"{lead} a {what} that follows", last)]
        verb = "follows" if self._operations[last].kind in ("output", *SYNCS) else "keeps"
        part = "" if state.part is None else " a part of"
        lines = [self.line(f"{lead} a power loss that {verb}", last)]
        for number, index in enumerate(state.lost[:_LOST_SHOWN]):
            lines.append(self.line("and" if number else f"but loses{part}", index))
        if more := len(state.lost[_LOST_SHOWN:]):
            lines.append(OperationSource("and", f"{more} more"))
        return lines

    def line(self, label: str, index: int) -> OperationSource:
        """Return the line of an operation."""
        operation = self._operations[index]
        description = operation.description
        if operation.kind == "output":
            printed = masked(self._disk.printed(operation).decode(errors="replace")).strip()
            text = legible(" / ".join(printed.splitlines()))
            text = text if len(text) <= _OUTPUT_SHOWN else f"{text[:_OUTPUT_SHOWN]}..."
            description = f'output "{text}"'
        source, number = self._source(index), index + 1 - self._disk.recording.start
        return OperationSource(label, description, source, number, self._callers.named(source))

    def around(self, state: CrashState, since: int | None = None) -> list[OperationSource]:
        """Return the operations before a crash, each with what has become of it."""
        undone, unsynced = image_of(self._disk, state).undone, set(self._disk.unsynced())
        first = min([*state.lost, state.point if since is None else since]) - _BEFORE
        every = range(max(self._disk.recording.start, first), state.point)
        shown = [index for index in every if self._operations[index].kind not in UNSEEN]
        if len(shown) > _OPERATIONS_SHOWN:
            half = _OPERATIONS_SHOWN // 2
            shown = sorted({*shown[:half], *state.lost[:half], *shown[-half:]})

        def fate(index: int) -> str:
            operation = self._operations[index]
            if operation.error or operation.short:
                return "failed"
            if index in undone:
                return "torn" if state.part and index in state.lost else "lost"
            if operation.kind in ("output", *SYNCS):
                return "output" if operation.kind == "output" else "sync"
            return "kept" if index in unsynced else "durable"

        return [self.line(fate(index), index) for index in shown]

    def _blamed(self, state: CrashState) -> Sequence[int]:
        at_start = state.point == self._disk.recording.first_point
        return state.lost or ([] if at_start else [state.point - 1])

    def _lines(self, indexes: Sequence[int]) -> list[str]:
        return [
            *dict.fromkeys(filter(None, (self.line("", index).named_line for index in indexes)))
        ]

    def _in_short(self, state: CrashState) -> str:
        """Return a crash in words that stay the same if lines move, or the load gets longer."""
        how = "torn" if state.part else "lost" if state.lost else "crash after"
        what = " and ".join(sorted({*map(self._without_numbers, self._blamed(state))}))
        zeros = ", with zeros" if needs_zeros(self._disk, state) else ""
        return f"{how} {what or 'the start'}{zeros}"

    def _without_numbers(self, index: int) -> str:
        description = legible(" ".join(self.rough_kind_of(index)).strip())
        line = self.line("", index).named_line
        return f"{description} ({function_of(line)})" if line else description

    def _of_loss(self, state: CrashState) -> tuple[str, str]:
        last, lost = self._operations[state.point - 1], self._operations[state.lost[-1]]
        between = self._operations[state.lost[-1] : state.point]
        reason = "no sync lies between them"
        if last is lost:
            reason = "it is not synced yet"
        elif any(operation.kind in SYNCS for operation in between):
            reason = "the syncs between them cover something else"
        cure = f"sync {_to_sync(lost)} after the {lost.kind}"
        before = self._operations[state.lost[-1] - 1] if state.lost[-1] else lost
        if (lost.kind, before.kind, before.path) == ("write", "fsync", lost.path):
            cure += "; if the fsync just before it was meant for that, flush the buffer first"
        kind = NOT_SYNCED if last.kind == "output" else REORDERED
        return kind, f"{reason}: {cure}"

    def _of_kill(self, state: CrashState) -> tuple[str, str]:
        if state.point == self._disk.recording.first_point:
            return NOT_ATOMIC, "the check refuses the files with which the run begins"
        if self._operations[state.point - 1].kind == "output":
            advice = "even a kill loses it: write it before the output, where recovery finds it"
            return NOT_SYNCED, advice
        advice = "no sync helps; let recovery accept this state, or get past it in one operation"
        return NOT_ATOMIC, advice

    def _source(self, index: int) -> list[str]:
        """Return the lines of an operation; without any, its program if there are several."""
        stack = self._disk.recording.stacks[self._operations[index].stack]
        return self._callers.source_of(stack) or (
            [f"in {stack.program}"] if stack.program and len(self._programs) > 1 else []
        )


def _to_sync(operation: FileOperation) -> str:
    """Return the file or folder whose sync would have stored `operation`."""
    if operation.kind in ("write", "truncate", *SHIFTS):
        return legible(operation.path)
    return f"the folder {legible(operation.path.rpartition('/')[0]) or '{data}'}"
