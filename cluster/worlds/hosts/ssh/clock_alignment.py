"""Converts times of hosts with different clocks to the time of the run. Pure.

Nodes stamp events with the monotonic clock of their host. Its offset from our clock is estimated as
in NTP (RFC 5905 §8): the host read its clock at some moment between our request and its answer, so
the middle of the two is wrong by at most half the round trip. The estimate with the smallest error
of the last readings is used; errors grow with the possible drift since the reading. Hosts with our
boot id share our clock and need no estimate.

A wrong estimate can put an effect before its cause. One case matters: a leader commits entries that
others have made durable before. Its events from a commit on are therefore shifted later by twice
the uncertainty, which looks like a slower leader to checkers.
"""

from __future__ import annotations

from collections import deque

import msgspec

from reprise.cluster.trace import Committed, Event, RoleChanged, Started

_READINGS = 32
_DRIFT_PPM = 100
"""The greatest drift between the clocks of two machines; that of quartz clocks is about half
of it.
"""
_MILLION = 1_000_000

_decoder: msgspec.json.Decoder[Event] = msgspec.json.Decoder(Event)
_encoder = msgspec.json.Encoder()


class HostClock:
    """The monotonic clock of one host, relative to ours. All times are nanoseconds."""

    def __init__(self, *, same: bool) -> None:
        """`same`: the host shares this machine's clock."""
        self.offset_ns = 0
        """How far the host's clock is ahead of ours."""
        self.uncertainty_ns = 0
        self._same = same
        self._readings: deque[tuple[int, int, int]] = deque(maxlen=_READINGS)

    def learn(self, sent_ns: int, host_ns: int, received_ns: int) -> None:
        """Add a reading of the host's clock, with the times of request and answer on ours."""
        if self._same:
            return
        half_ns = (received_ns - sent_ns + 1) // 2
        self._readings.append((half_ns, received_ns, host_ns - (sent_ns + half_ns)))
        self.uncertainty_ns, self.offset_ns = min(
            (half + (received_ns - at) * _DRIFT_PPM // _MILLION, offset)
            for half, at, offset in self._readings
        )

    def here(self, host_ns: int) -> int:
        """Return what our clock read when the host's read `host_ns`."""
        return host_ns - self.offset_ns


class Translator:
    """Converts the trace of one node from its host's clock to the time of the run."""

    def __init__(self, clock: HostClock, start_ns: int) -> None:
        """`start_ns` is our clock at the start of the run."""
        self._clock = clock
        self._start_ns = start_ns
        self._last_ns = 0
        self._leads = False

    def lines(self, lines: bytes) -> bytes:
        """Convert complete lines of a trace file. Times never decrease."""
        return b"".join(self._line(line) for line in lines.splitlines())

    def moment(self, host_ns: int) -> int:
        """Convert `host_ns` to the time of the run; never earlier than the last result."""
        self._last_ns = max(self._last_ns, self._clock.here(host_ns) - self._start_ns)
        return self._last_ns

    def _line(self, line: bytes) -> bytes:
        event = _decoder.decode(line)
        if isinstance(event, RoleChanged):
            self._leads = event.role == "leader"
        elif isinstance(event, Started):
            self._leads = False
        commits = self._leads and isinstance(event, Committed)
        shift_ns = 2 * self._clock.uncertainty_ns if commits else 0
        msgspec.structs.force_setattr(event, "at_ns", self.moment(event.at_ns + shift_ns))
        return _encoder.encode(event) + b"\n"
