"""The simulated network: decides whether and when a message arrives; the world schedules the
delivery.

Links are directed. A message may be lost, duplicated or delayed, and messages may overtake each
other unless the link is `ordered`, since each delivery draws its own delay. A cut drops everything
in one direction. A faulty link has a model of its own until `heal`. One options record with a
documented field per probability is the idea of TigerBeetle's packet simulator.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from reprise.cluster.worlds.tape import FRACTION_STEPS, Stream, Tape

_MS = 1_000_000


class LinkModel(msgspec.Struct, frozen=True, kw_only=True):
    """Behaviour of a link. Probabilities in [0, 1], times in nanoseconds."""

    delay_min_ns: int = 1 * _MS
    delay_max_ns: int = 5 * _MS
    loss: float = 0.0
    duplication: float = 0.0
    ordered: bool = False
    """Whether messages of the link arrive in the order in which they were sent."""


class _Link:
    """One directed link: the fields of its model, and its streams after their first draw."""

    __slots__ = (
        "bad",
        "delay",
        "delay_min_ns",
        "drops_below",
        "fate",
        "lossy",
        "name",
        "newest_ns",
        "ordered",
        "spread_ns",
        "twice_from",
    )

    def __init__(self, name: str, model: LinkModel) -> None:
        self.name = name
        self.fate: Stream | None = None
        self.delay: Stream | None = None
        self.bad = False
        """Whether the link has a model of its own."""
        self.newest_ns = 0
        """Arrival time of the last message; only used while the model is `ordered`."""
        self.set_model(model)

    def set_model(self, model: LinkModel) -> None:
        self.lossy = model.loss > 0.0 or model.duplication > 0.0
        self.drops_below = model.loss * FRACTION_STEPS
        """A drawn number below this is a loss, one from `twice_from` on a duplication."""
        self.twice_from = (1.0 - model.duplication) * FRACTION_STEPS
        self.delay_min_ns = model.delay_min_ns
        self.spread_ns = model.delay_max_ns - model.delay_min_ns
        self.ordered = model.ordered


class SimNetwork:
    """Decides the arrival times of each message, whatever its content."""

    def __init__(self, model: LinkModel, tape: Tape) -> None:
        self.model = model
        self.cuts: frozenset[tuple[str, str]] = frozenset()
        """Messages from first to second of each pair are dropped, including those already sent."""
        self.dropped = 0
        """Messages lost to cuts and faulty links; the code that reports the number resets it."""
        self._tape = tape
        self._links: dict[tuple[str, str], _Link] = {}
        """Created at the first message: the tape lists streams in order of their first draw."""

    def cut(self, links: Iterable[tuple[str, str]]) -> None:
        """Drop everything from first to second of each pair; replaces earlier cuts."""
        self.cuts = frozenset(links)

    def set_link(self, source: str, target: str, model: LinkModel) -> None:
        link = self._link(source, target)
        link.set_model(model)
        link.bad = True

    def heal(self) -> None:
        """Undo all cuts and faulty links."""
        self.cuts = frozenset()
        for link in self._links.values():
            link.set_model(self.model)
            link.bad = False

    def arrivals(self, source: str, target: str, now_ns: int) -> tuple[int, ...]:
        """Return the arrival times of a message sent now: none (lost), one, or two (duplicated)."""
        pair = (source, target)
        if pair in self.cuts:
            self.dropped += 1
            return ()
        link = self._links.get(pair) or self._link(source, target)
        if link.lossy:
            if link.fate is None:
                link.fate = self._tape.stream(f"network.fate/{link.name}")
            fate = link.fate.below(FRACTION_STEPS)
            if fate < link.drops_below:
                self.dropped += link.bad
                return ()
            if fate >= link.twice_from:
                return (self._arrival(link, now_ns), self._arrival(link, now_ns))
        return (self._arrival(link, now_ns),)

    def _arrival(self, link: _Link, now_ns: int) -> int:
        time_ns = now_ns + link.delay_min_ns
        if link.spread_ns > 0:
            if link.delay is None:
                link.delay = self._tape.stream(f"network.delay/{link.name}")
            time_ns += link.delay.below(link.spread_ns)
        if link.ordered:
            time_ns = max(time_ns, link.newest_ns + 1)
            link.newest_ns = time_ns
        return time_ns

    def _link(self, source: str, target: str) -> _Link:
        link = self._links.get((source, target))
        if link is None:
            link = self._links[source, target] = _Link(f"{source}>{target}", self.model)
        return link
