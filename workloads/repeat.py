"""A request that is sent again with the same id changes nothing.

Operations: ``add`` element, the first copy of a request; ``repeat`` element, a further copy; and
``read``. `harness.history.request_ids` has the id of each element.

A session sends its next request only when the one before was acknowledged, as in Raft's client
sessions (Ongaro's dissertation, 6.3). It ends at a failure or an unknown outcome, or after a few
requests. So many requests stay the newest of their session, and a store must know their answers.

Requests of unknown outcome are repeated at once, later under load, and after the faults. So are
some acknowledged ones, also old ones. A copy may be sent while another is under way.

A backup of the store must include the ids of the requests whose effects it holds.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from reprise.cluster.worlds.tape import Stream
from reprise.harness.generator import PENDING, Answer, Context, Generator, RandomSource, each_thread
from reprise.harness.history.operation import Operation
from reprise.harness.history.request_ids import ELEMENT, REPEAT, first_of, id_of
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Percent

_FIRST_SESSION: Final = 200_000
"""Its elements lie above the values of the other workloads, see `workloads.recognisable`."""
_REQUESTS_MAX: Final = 3
"""Of one session."""
_KEPT_MAX: Final = 64
"""So many requests of each outcome wait for a repeat."""
_SCATTER, _PRIME = 6_185, 10_007
"""Their powers choose the request that makes room for another."""
_AT_ONCE_MAX: Final = 4
_UNKNOWN_PERCENT, _ACKNOWLEDGED_PERCENT = 15, 25
_FEW_SESSIONS: Final = 100
"""With more, reads become rarer, or they would take all the time."""
_LAST_REPEATS_MAX: Final = 6
"""Of each kind in `last_repeats`. Each crash state sends them, to each node."""


class _Load(msgspec.Struct, frozen=True):
    """An endless mix. Any free thread takes a repeat, so most go to another node than the first
    copy. The fields hold elements.
    """

    read_percent: int
    session: int = _FIRST_SESSION
    following: tuple[int, ...] = ()
    """The next requests of sessions that go on."""
    at_once: tuple[int, ...] = ()
    unknown: tuple[int, ...] = ()
    acknowledged: tuple[int, ...] = ()

    def operation(self, context: Context) -> Answer:
        """See `Generator`."""
        process = context.some_free_process()
        if process is None:
            return PENDING
        f, element, left = self._draw(context.random)
        return Operation(time_ns=context.time_ns, process=process, f=f, value=element), left

    def _draw(self, random: RandomSource) -> tuple[str, int | None, _Load]:
        if self.at_once:
            return REPEAT, self.at_once[0], replace(self, at_once=self.at_once[1:])
        sessions = max(self.session - _FIRST_SESSION, _FEW_SESSIONS)
        if random.below(100 * sessions) < self.read_percent * _FEW_SESSIONS:
            return "read", None, self
        percent = random.below(100)
        kept = self.unknown if percent < _UNKNOWN_PERCENT else self.acknowledged
        if kept and percent < _UNKNOWN_PERCENT + _ACKNOWLEDGED_PERCENT:
            return REPEAT, kept[random.below(len(kept))], self
        if self.following:
            return "add", self.following[0], replace(self, following=self.following[1:])
        return "add", first_of(self.session), replace(self, session=self.session + 1)

    def update(self, context: Context, event: Operation) -> Generator:
        """See `Generator`."""
        if (event.f, event.type) == ("add", "info"):
            # The others are first repeated later, when the store may have restarted.
            is_due = id_of(event.value)[0] % 2 == 0
            at_once = (*self.at_once, event.value)[-_AT_ONCE_MAX:] if is_due else self.at_once
            return replace(self, at_once=at_once, unknown=_with(self.unknown, event.value))
        if event.type != "ok" or event.f not in ("add", REPEAT):
            return self
        element = event.value[ELEMENT]
        if event.f == REPEAT and element not in self.unknown:
            return self
        session, number = id_of(element)
        goes_on = number <= session % _REQUESTS_MAX
        return replace(
            self,
            following=(*self.following, element + 1) if goes_on else self.following,
            unknown=tuple(other for other in self.unknown if other != element),
            acknowledged=_with(self.acknowledged, element),
        )


def _with(kept: tuple[int, ...], element: int) -> tuple[int, ...]:
    """Return `kept` and `element`. Any may make room, so that some outlast many snapshots."""
    if len(kept) < _KEPT_MAX:
        return (*kept, element)
    gone = pow(_SCATTER, element, _PRIME) % _KEPT_MAX
    return (*kept[:gone], *kept[gone + 1 :], element)


def last_repeats(requests: Mapping[int, bool]) -> list[int]:
    """Return the elements to repeat after the faults. `requests` has those that may have been
    added, the oldest first, and whether their first copy was acknowledged.

    The newest were under way at the last crash, and only a snapshot still has the oldest.
    """
    unknown = [element for element, is_acknowledged in requests.items() if not is_acknowledged]
    newest = [element for element in requests if requests[element] and element + 1 not in requests]
    chosen = [*newest[::-1][:_LAST_REPEATS_MAX], *_spread(newest), *_spread(unknown[::-1])]
    return [*dict.fromkeys(chosen)]


def _spread(elements: Sequence[int]) -> Sequence[int]:
    return elements[:: max(1, -(-len(elements) // _LAST_REPEATS_MAX))]


OPTIONS: dict[str, Any] = {"read_percent": Percent}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {"read_percent": (2, 5, 10)[draw.below(3)], **options}


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload without client and checkers."""
    return Workload(
        name=REPEAT,
        generator=_Load(options["read_percent"]),
        final_generator=each_thread({"f": "read"}),
        options=options,
    )
