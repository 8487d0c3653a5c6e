"""Group the failing crash states of ``reprise explore`` by cause. A crash state is the disk that a
crash could leave, with some unsynced file operations lost. Each failure is reduced to the fewest
lost operations, and failures are grouped by those. Pure.

A smaller state stands for a failure only if it fails with the same message. Otherwise a harmless
bug would explain a grave one that happens at the same time, and hide it.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from itertools import takewhile

import msgspec
from msgspec.structs import replace

from reprise.cluster.worlds.disks.crash_images.crash_states import crash_points
from reprise.cluster.worlds.disks.crash_images.losses import CrashState, image_of, needs_zeros
from reprise.commands.campaign.explore.checked_states import CheckedStates
from reprise.commands.campaign.explore.symptom import Symptom
from reprise.commands.campaign.shrink.descent import descend
from reprise.harness.list_shrinking import shorter_lists

_IMPLIED_MAX = 16
"""How many of the operations that are lost with another are tried in its place."""


class ReducedCause(msgspec.Struct, kw_only=True):
    """The smallest and earliest `state` of a cause. Causes with one `signature` have one cure."""

    signature: Hashable
    state: CrashState
    symptom: Symptom
    failures: int = 0
    before_first_output: bool = True
    minimal: bool = True
    guessed: bool = False
    """Whether time ran out, so that failures were counted for it by their message alone."""
    mended_at: int = 0
    """If it needs no loss: the first later point that does not fail so; 0: none is known."""
    first_failure: CrashState | None = None
    rough_states: tuple[CrashState, ...] = ()
    """What that and `state` are reduced to if messages do not matter."""


def find_causes(
    checked: CheckedStates, kind_of: Callable[[int], Hashable], go_on: Callable[[], bool]
) -> list[ReducedCause]:
    """Return the causes of all failures, those after the first output first.

    `kind_of` says which operations are alike. Once `go_on` is false, nothing more is checked.
    """
    points, done = crash_points(checked.disk.recording), 0
    finders: dict[str, _Finder] = {}
    # Reducing may meet further failures.
    while waiting := checked.failures[done:]:
        done += len(waiting)
        for state, symptom in sorted(
            waiting, key=lambda failure: (failure[0].point, len(failure[0].lost))
        ):
            if symptom.message not in finders:
                finders[symptom.message] = _Finder(checked, points, kind_of, go_on, symptom.message)
            finders[symptom.message].add(state)
    causes = [cause for finder in finders.values() for cause in finder.merged_causes()]
    rough = _Finder(checked, points, kind_of, go_on, None)
    for cause in causes:
        states = (cause.first_failure or cause.state, cause.state)
        cause.rough_states = tuple(rough.reduced(state).state for state in states)
    return sorted(causes, key=lambda cause: cause.before_first_output)


class _Finder:
    """The causes of the failures with one `message`. With None, all failures are alike, and no
    further state is tried.

    It takes failures in the order of their points, so that the disk seldom goes back.
    """

    def __init__(
        self,
        checked: CheckedStates,
        points: Sequence[int],
        kind_of: Callable[[int], Hashable],
        go_on: Callable[[], bool],
        message: str | None,
    ) -> None:
        self._causes: dict[tuple[Hashable, bool], ReducedCause] = {}
        """By what they lose, and whether they begin before the first output."""
        self._checked, self._disk, self._points = checked, checked.disk, points
        self._kind_of, self._go_on, self._message = kind_of, go_on, message
        self._first_output = next(
            (
                at
                for at, operation in enumerate(self._disk.operations)
                if operation.kind == "output"
            ),
            len(self._disk.operations),
        )
        self._by_loss: dict[Hashable, ReducedCause] = {}
        self._by_kill: dict[int, ReducedCause] = {}

    def add(self, state: CrashState) -> None:
        """Count a failure for its cause, which may be new."""
        guess = None if self._go_on() else next(iter(self._causes.values()), None)
        cause = guess or self.reduced(state)
        cause.guessed |= not self._go_on()
        cause.first_failure = cause.first_failure or state
        cause.failures += 1
        cause.before_first_output &= state.point <= self._first_output

    def merged_causes(self) -> list[ReducedCause]:
        """Return the causes. Of two with one cure, that after the first output is the example."""
        causes = self._causes
        for kinds, early in [*causes]:
            if early and (later := causes.get((kinds, False))):
                later.guessed |= causes[kinds, early].guessed
                later.failures += causes.pop((kinds, early)).failures
        return [*causes.values()]

    def reduced(self, state: CrashState) -> ReducedCause:
        """Return the cause of a failure."""
        small = self._fewest_losses(state)
        return self._of_loss(small) if small.lost or small.power else self._of_kill(small)

    def _is_alike(self, symptom: Symptom | None) -> bool:
        return symptom is not None and self._message in (None, symptom.message)

    def _has_failed(self, state: CrashState) -> bool:
        return self._is_alike(self._checked.known(state))

    def _fails(self, state: CrashState) -> bool:
        if self._message is None or not self._go_on():
            return self._has_failed(state)
        return self._is_alike(self._checked.try_for(state, self._message))

    def _first_failing(self, states: Iterable[CrashState]) -> CrashState | None:
        return next(filter(self._fails, states), None)

    def _fewest_losses(self, state: CrashState) -> CrashState:
        without = [CrashState(state.point), CrashState(state.point, power=state.power)]
        if none_needed := self._first_failing(without):
            return none_needed
        singles = (replace(state, lost=(index,), part=None) for index in reversed(state.lost))
        state = next(filter(self._has_failed, singles), state)
        return descend(state, self._smaller, self._first_failing)

    def _smaller(self, state: CrashState) -> Iterator[CrashState]:
        """Yield states that lose less: without some operations, or with one that was implied."""
        lost = state.lost
        if state.zeroed:
            yield replace(state, zeroed=())
        if state.part is not None:
            yield replace(state, part=None)
            return
        for fewer in takewhile(lambda fewer: fewer and self._go_on(), shorter_lists(lost)):
            yield replace(state, lost=tuple(fewer))
        if len(lost) == 1:
            unsynced = set(self._unsynced(state))
            undone = [index for index in image_of(self._disk, state).undone if index in unsynced]
            later = sorted((index for index in undone if index > lost[0]), reverse=True)
            yield from (replace(state, lost=(index,)) for index in later[:_IMPLIED_MAX])

    def _unsynced(self, state: CrashState) -> list[int]:
        self._disk.seek(state.point)
        return self._disk.unsynced()

    def _of_loss(self, state: CrashState) -> ReducedCause:
        lost = tuple(dict.fromkeys(map(self._kind_of, state.lost)))
        kinds = (lost, state.part is not None, needs_zeros(self._disk, state))
        key = (kinds, state.point <= self._first_output)
        if key not in self._by_loss:
            self._by_loss[key] = self._cause_of(self._earliest(state), kinds)
        return self._by_loss[key]

    def _cause_of(self, state: CrashState, kinds: Hashable) -> ReducedCause:
        if (
            state.lost[-1:] == (state.point - 1,)
            and not state.part
            and not state.zeroed
            and state.point > self._points[0]
        ):
            # To lose the last operation is to crash before it.
            point = self._points[bisect_left(self._points, state.point) - 1]
            lost = tuple(index for index in state.lost if index < point)
            if self._fails(before := CrashState(point, lost, power=state.power)):
                return self.reduced(before)
        return self._noted(state, kinds)

    def _noted(self, state: CrashState, kinds: Hashable, mended_at: int = 0) -> ReducedCause:
        """Return the cause with these `kinds`; if it is new, `state` is its example."""
        key, symptom = (kinds, state.point <= self._first_output), self._checked.known(state)
        assert symptom is not None
        found = ReducedCause(
            signature=(*key, self._message),
            state=state,
            symptom=symptom,
            minimal=len(state.lost) <= 1 or self._go_on(),
            mended_at=mended_at,
        )
        return self._causes.setdefault(key, found)

    def _earliest(self, state: CrashState) -> CrashState:
        """Return the same loss at a point where it does harm, but does none just before."""

        def does_harm(point: int) -> bool:
            return self._fails(replace(state, point=point)) and not self._fails(CrashState(point))

        last_lost = max(state.lost, default=-1)
        points = [point for point in self._points if last_lost < point < state.point]
        at = bisect_left(points, True, key=does_harm)
        return replace(state, point=points[at]) if at < len(points) else state

    def _of_kill(self, state: CrashState) -> ReducedCause:
        """Failures at points in a row have one cause: the operation before the first."""
        if state.point not in self._by_kill:
            row = self._row_around(state.point)
            at_start = row[0] == self._disk.recording.first_point
            kind = "start" if at_start else self._kind_of(row[0] - 1)
            after = bisect_right(self._points, row[-1])
            following = self._points[after] if after < len(self._points) else 0
            is_mended = following and self._checked.was_tried(CrashState(following))
            cause = self._noted(CrashState(row[0]), ("kill", kind), following if is_mended else 0)
            self._by_kill |= dict.fromkeys(row, cause)
        return self._by_kill[state.point]

    def _row_around(self, point: int) -> list[int]:
        """Return the points in a row at which a kill fails as it does at `point`.

        A check tells one failure only. So a row goes on after another that lies within it.
        """

        def symptom_at(point: int) -> Symptom | None:
            return self._checked.known(CrashState(point))

        before = [
            *takewhile(symptom_at, reversed(self._points[: bisect_left(self._points, point)]))
        ]
        after = takewhile(symptom_at, self._points[bisect_right(self._points, point) :])
        open_rows: dict[str | None, list[int]] = {}
        row_of: dict[int, list[int]] = {}
        for candidate in (*reversed(before), point, *after):
            symptom = symptom_at(candidate)
            message = symptom.message if symptom and self._message is not None else None
            row_of[candidate] = open_rows.setdefault(message, [])
            row_of[candidate].append(candidate)
            while next(reversed(open_rows)) != message:
                open_rows.popitem()
        return row_of[point]
