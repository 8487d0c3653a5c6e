"""Reduces each failure to the fewest lost operations, and groups failures by those. Pure."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Hashable, Iterable, Iterator
from itertools import takewhile

import msgspec
from msgspec.structs import replace

from cluster.worlds.host.crash_images.losses import CrashState, image_of, needs_zeros
from commands.campaign.explore.checked_states import CheckedStates
from commands.campaign.explore.crash_states import crash_points
from commands.campaign.shrink.descent import descend
from harness.list_shrinking import shorter_lists

_IMPLIED_MAX = 16
"""How many of the operations that are lost with another are tried in its place."""


class Reduced(msgspec.Struct, kw_only=True):
    """The smallest and earliest `state` of a cause. Causes with one `signature` have one cure."""

    signature: Hashable
    state: CrashState
    symptom: str
    failures: int = 0
    before_first_output: bool = True
    minimal: bool = True
    guessed: bool = False
    """Whether time ran out, so that failures were counted for it by their symptom alone."""
    mended_at: int = 0
    """If it needs no loss: the first later point that passes; 0: none is known."""


def find_causes(
    checked: CheckedStates, kind_of: Callable[[int], Hashable], go_on: Callable[[], bool]
) -> list[Reduced]:
    """Return the causes of all failures, those after the first output first.

    `kind_of` says which operations are alike. Once `go_on` is false, nothing more is checked.
    """
    finder = _Finder(checked, kind_of, go_on)
    for state, symptom in sorted(
        checked.failures, key=lambda one: (one[0].point, len(one[0].lost))
    ):
        finder.add(state, symptom)
    causes = finder.causes
    for kinds, early in [*causes]:
        if early and (later := causes.get((kinds, False))):  # the same cure, and a better example
            later.guessed |= causes[kinds, early].guessed
            later.failures += causes.pop((kinds, early)).failures
    return sorted(causes.values(), key=lambda cause: cause.before_first_output)


class _Finder:
    """Takes failures in the order of their points, so that the disk seldom goes back."""

    def __init__(
        self, checked: CheckedStates, kind_of: Callable[[int], Hashable], go_on: Callable[[], bool]
    ) -> None:
        self.causes: dict[tuple[Hashable, bool], Reduced] = {}
        """By what they lose, and whether they begin before the first output."""
        self._checked, self._disk = checked, checked.disk
        self._kind_of, self._go_on = kind_of, go_on
        self._points = crash_points(self._disk.recording)
        self._first_output = next(
            (at for at, one in enumerate(self._disk.operations) if one.kind == "output"),
            len(self._disk.operations),
        )
        self._by_loss: dict[Hashable, Reduced] = {}
        self._by_kill: dict[int, Reduced] = {}
        self._by_symptom: dict[str, Reduced] = {}

    def add(self, state: CrashState, symptom: str) -> None:
        """Count a failure for its cause, which may be new."""
        cause = None if self._go_on() else self._by_symptom.get(symptom)
        if cause is None:
            cause = self._reduced(state)
            cause.symptom = cause.symptom or symptom
            self._by_symptom.setdefault(symptom, cause)
            self._by_symptom.setdefault(cause.symptom, cause)
        cause.guessed |= not self._go_on()
        cause.failures += 1
        cause.before_first_output &= state.point <= self._first_output

    def _reduced(self, state: CrashState) -> Reduced:
        small = self._fewest_losses(state)
        return self._of_loss(small) if small.lost or small.power else self._of_kill(small)

    def _symptom(self, state: CrashState) -> str:
        return self._checked.symptom(state) if self._go_on() else self._checked.known(state)

    def _first_failing(self, states: Iterable[CrashState]) -> CrashState | None:
        return next(filter(self._symptom, states), None)

    def _fewest_losses(self, state: CrashState) -> CrashState:
        without = [CrashState(state.point), CrashState(state.point, power=state.power)]
        if none_needed := self._first_failing(without):
            return none_needed
        singles = (replace(state, lost=(index,), part=None) for index in reversed(state.lost))
        state = next(filter(self._checked.known, singles), state)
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
            undone = [one for one in image_of(self._disk, state).undone if one in unsynced]
            later = sorted((one for one in undone if one > lost[0]), reverse=True)
            yield from (replace(state, lost=(index,)) for index in later[:_IMPLIED_MAX])

    def _unsynced(self, state: CrashState) -> list[int]:
        self._disk.seek(state.point)
        return self._disk.unsynced()

    def _of_loss(self, state: CrashState) -> Reduced:
        lost = tuple(dict.fromkeys(map(self._kind_of, state.lost)))
        kinds = (lost, state.part is not None, needs_zeros(self._disk, state))
        key = (kinds, state.point <= self._first_output)
        if key not in self._by_loss:
            self._by_loss[key] = self._cause_of(self._earliest(state), kinds)
        return self._by_loss[key]

    def _cause_of(self, state: CrashState, kinds: Hashable) -> Reduced:
        if (
            state.lost[-1:] == (state.point - 1,)
            and not state.part
            and not state.zeroed
            and state.point > self._points[0]
        ):
            # To lose the last operation is to crash before it.
            point = self._points[bisect_left(self._points, state.point) - 1]
            lost = tuple(index for index in state.lost if index < point)
            if self._symptom(before := CrashState(point, lost, power=state.power)):
                return self._reduced(before)
        signature = (kinds, state.point <= self._first_output)
        found = Reduced(
            signature=signature,
            state=state,
            symptom=self._checked.known(state),
            minimal=len(state.lost) <= 1 or self._go_on(),
        )
        return self.causes.setdefault(signature, found)

    def _earliest(self, state: CrashState) -> CrashState:
        """Return the same loss at a point where it does harm, but does none just before."""

        def does_harm(point: int) -> bool:
            fails = self._symptom(replace(state, point=point))
            return bool(fails) and not self._symptom(CrashState(point))

        last_lost = max(state.lost, default=-1)
        points = [point for point in self._points if last_lost < point < state.point]
        at = bisect_left(points, True, key=does_harm)
        return replace(state, point=points[at]) if at < len(points) else state

    def _of_kill(self, state: CrashState) -> Reduced:
        """Failures at points in a row have one cause: the operation before the first."""
        if state.point not in self._by_kill:
            at_start = state.point == self._disk.recording.first_point
            kind = "start" if at_start else self._kind_of(state.point - 1)
            signature = (("kill", kind), state.point <= self._first_output)
            found = Reduced(signature=signature, state=state, symptom=self._checked.known(state))
            cause = self._by_kill[state.point] = self.causes.setdefault(signature, found)
            for point in self._points[bisect_right(self._points, state.point) :]:
                if not self._checked.known(CrashState(point)):
                    found.mended_at = point if self._checked.has_passed(CrashState(point)) else 0
                    break
                self._by_kill[point] = cause
        return self._by_kill[state.point]
