"""Generators for the workload `lock` that write with outdated fencing tokens, which the system must
refuse. Only such writes test the fencing.

A client writes with a token that it once held, as one would that was paused beyond its lease. It
does so while it does not hold the lock, and after a write with a newer token was accepted.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from reprise.harness.generator import NOTHING, PENDING, SECOND_NS, Answer, Context, Generator
from reprise.harness.history.operation import Operation

_OLD_PERCENT: Final = 20
"""How many acquires give way to a write with an old token."""
_FIRST_VALUE, _FIRST_LAST_VALUE = 1_000_000_000, 2_000_000_000
"""Above the values of other writes, and within 32 bits."""

_STEPS: Final = ("acquire", "release", "acquire", "write", "release", "write")
_AGAIN_NS: Final = SECOND_NS // 5
_PATIENCE_NS: Final = 5 * SECOND_NS


class WithOldTokens(msgspec.Struct, frozen=True):
    """The load `inner` with such writes. `granted` has the last two tokens of each thread, and
    `accepted` is the newest token of an accepted write.
    """

    inner: Generator
    granted: Mapping[int, tuple[int, ...]] = {}
    accepted: int = 0
    value: int = _FIRST_VALUE

    def operation(self, context: Context) -> Answer:
        """See `Generator`."""
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, inner = answer
        if type(item) is Operation and item.f == "acquire":
            own = self.granted.get(context.thread_of(item.process), ())
            old = [token for token in own if token < self.accepted]
            if old and context.random.below(100) < _OLD_PERCENT:
                write = replace(item, f="write", value=[old[-1], self.value])
                return write, replace(self, value=self.value + 1)
        return item, replace(self, inner=inner)

    def update(self, context: Context, event: Operation) -> Generator:
        """See `Generator`."""
        updated = replace(self, inner=self.inner.update(context, event))
        if (event.type, event.f) == ("ok", "write"):
            return replace(updated, accepted=max(self.accepted, event.value[0]))
        if (event.type, event.f) == ("ok", "acquire"):
            thread = context.thread_of(event.process)
            tokens = (*self.granted.get(thread, ())[-1:], event.value)
            return replace(updated, granted={**self.granted, thread: tokens})
        return updated


KEEP: Final = "keep"
"""The value of a final acquire after which the lock is not released at once."""


class LastOldToken(msgspec.Struct, frozen=True):
    """The end of a run, for one thread: get two tokens, write with the second, then with the first.

    So also a short or listed load earns its pass, and one refusal cannot be that of a node that is
    down. After a failure it tries again for a while. With `limit_ns` a release must succeed
    too, and a lock that has granted two tokens gets so long.
    """

    step: int = 0
    tokens: tuple[int, ...] = ()
    is_accepted: bool = False
    value: int = _FIRST_LAST_VALUE
    not_before_ns: int = 0
    failing_since_ns: int = 0
    limit_ns: int = 0
    is_released: bool = False
    has_writes: bool = True
    """Without them, it only gets the lock and gives it back."""

    def operation(self, context: Context) -> Answer:
        """See `Generator`."""
        process = context.some_free_process()
        if process is None:
            return PENDING
        f, time_ns = _STEPS[self.step], max(context.time_ns, self.not_before_ns)
        value: object = KEEP
        if f == "release":
            value = self.tokens[-1]
        elif f == "write":
            value = [self.tokens[-2 if self.is_accepted else -1], self.value]
        operation = Operation(time_ns=time_ns, process=process, f=f, value=value)
        return operation, replace(self, value=self.value + 1)

    def update(self, context: Context, event: Operation) -> Generator:
        """See `Generator`."""
        has_begun = self.value > _FIRST_LAST_VALUE
        if not has_begun or event.type == "invoke" or event.f != _STEPS[self.step]:
            return self
        following = replace(self, step=self.step + 1)
        if following.step == len(_STEPS):
            return self._again(self.step, event) if event.type == "info" else NOTHING
        if event.f == "write":
            return replace(following, is_accepted=event.type == "ok")
        if event.f == "acquire":
            granted = replace(following, tokens=(*self.tokens[-1:], event.value))
            return granted if event.type == "ok" else self._again(self.step, event)
        if not self.has_writes:
            return NOTHING if event.type == "ok" else self._again(0, event)
        following = replace(following, is_released=self.is_released or event.type == "ok")
        has_worked = self.is_accepted and (following.is_released or not self.limit_ns)
        if _STEPS[following.step] == "write" and not has_worked:
            anew = replace(following, is_accepted=False)
            return anew._again(_STEPS.index("acquire", 1), event)  # noqa: SLF001 - a copy of self
        return following

    def _again(self, step: int, failed: Operation) -> Generator:
        since_ns = self.failing_since_ns or failed.time_ns
        patience_ns = max(_PATIENCE_NS, self.limit_ns if self.tokens[1:] else 0)
        if failed.time_ns >= since_ns + patience_ns:
            return NOTHING
        again_ns = failed.time_ns + _AGAIN_NS
        return replace(self, step=step, not_before_ns=again_ns, failing_since_ns=since_ns)
