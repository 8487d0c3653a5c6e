"""The *ending* of the built-in workloads on systems: their final operations, once all faults are
healed.

1. The client that still holds the lock gives it back.
2. One thread at each node reads all that was acknowledged. It repeats a read that fails for the
   recovery timeout, and one that may only be stale for ``settle_s``. If the nodes must agree, what
   they answer differently is read once more (`workloads.disputed_reads`). The workload ``repeat``
   then sends some requests again, as long as a read, and reads once more.
3. A write must succeed at some node (`workloads.stuck_keys`).

The reads are ordinary operations of the history. The workload's checker judges their answers, and
`harness.checkers.run.read_back` those that got none. For the repeats, that is
`harness.checkers.objects.unanswered_repeats`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Protocol

import msgspec
from msgspec.structs import replace

from reprise.harness.generator import (
    NOTHING,
    PENDING,
    SECOND_NS,
    Answer,
    Context,
    Generator,
    Generatorish,
    delay,
    each_thread,
    generator,
    limit,
    numbered,
    on_threads,
    phases,
    sleep,
    time_limit,
    until_ok,
)
from reprise.harness.history.operation import READ_BACK, Operation
from reprise.harness.history.paired import NEVER
from reprise.harness.history.request_ids import REPEAT, is_answer
from reprise.harness.runner.timeouts import ClientTimeouts
from reprise.workloads.acknowledged import Acknowledged
from reprise.workloads.disputed_reads import with_disputed_reads
from reprise.workloads.repeat import last_repeats

RETRY_NS: Final = SECOND_NS // 5
"""Time between two attempts of a final read."""
LAST_READS_NS: Final = 2 * SECOND_NS
"""How much longer final reads are tried than a system may take to recover."""

_RELEASES_MAX: Final = 3
"""The first may only find that its connection is gone."""
_LISTS_AT_ONCE: Final = 8
"""Some systems limit the size of a transaction."""


class ReadLimits(msgspec.Struct, frozen=True, kw_only=True):
    """How long final reads are repeated. The workload's own reads are polled only if they
    `may_be_stale`: under a stronger promise the first answer counts.
    """

    timeouts: ClientTimeouts
    recovery_ns: int
    settle_ns: int
    may_be_stale: bool
    must_agree: bool
    """Whether in the end a write of unknown outcome must be at all nodes, or at none."""
    pause_max_ns: int = NEVER


class Settling(Protocol):
    """Knows what the final reads are waiting for."""

    def is_settled(self, read: Operation, /) -> bool:
        """Return whether the answer to a final read stands."""


def ending(
    final: Generatorish,
    known: Acknowledged,
    threads: range,
    read_limits: ReadLimits,
    *,
    reads_keys: bool,
) -> Generator:
    """Return steps 1 and 2, with the `final` operations of the workload on each of `threads`."""

    def further_keys() -> Generatorish:
        return [{"f": READ_BACK, "value": [key, None]} for key in known.further_keys if reads_keys]

    def once_more(disputed: Generatorish) -> Generatorish:
        # A write of unknown outcome may have just taken effect, and others get the time to show it.
        wait = on_threads(threads, sleep(read_limits.settle_ns))
        again = once_at_each_node(disputed, threads, read_limits)
        return phases(wait, again) if read_limits.may_be_stale else again

    reads = at_each_node([final, when_due(further_keys)], known, threads, read_limits)
    if read_limits.must_agree:
        reads = with_disputed_reads(reads, once_more)
    return phases(limit(_RELEASES_MAX, _Release(known)), reads)


def repeats_and_reads(known: Acknowledged, threads: range, read_limits: ReadLimits) -> Generator:
    """Return what follows the final reads of the workload ``repeat``: each of `threads` repeats
    some requests, and then reads again. A store may refuse them for good, so only a request that
    gets no answer is sent once more.
    """

    def has_answer(copy: Operation) -> bool:
        return is_answer(copy) or copy.value in known.repeated_at_last

    def steps() -> Generatorish:
        if not known.has_read_back or read_limits.timeouts.is_hopeless:
            return None
        repeats = [{"f": REPEAT, "value": element} for element in last_repeats(known.requests)]
        in_time = time_limit(read_limits.recovery_ns, repeats)
        insisting = _Insisting(in_time, _AnyAnswer(), read_limits, has_answer)
        at_each = on_threads(threads, each_thread(insisting))
        return phases(at_each, at_each_node({"f": "read"}, known, threads, read_limits))

    return when_due(steps)


def at_each_node(
    reads: Generatorish, known: Settling, threads: range, read_limits: ReadLimits
) -> Generator:
    """Return `reads` for each of `threads`; each is repeated until its answer stands."""
    return on_threads(threads, each_thread(_Insisting(generator(reads), known, read_limits)))


def once_at_each_node(reads: Generatorish, threads: range, read_limits: ReadLimits) -> Generator:
    """Like `at_each_node`, but the first answer to each read stands."""
    return at_each_node(reads, _AnyAnswer(), threads, read_limits)


class _AnyAnswer:
    def is_settled(self, _read: Operation, /) -> bool:
        return True


def all_lists(known: Acknowledged, first_key: int) -> Generator:
    """Return transactions that read every list. A joint run adds `first_key` to their keys."""

    def transactions() -> Generatorish:
        # Outside a joint run, a key need not be a number.
        keys = [key - first_key if first_key else key for key in known.lists] or [0]
        return [
            {"f": "txn", "value": [["r", key, None] for key in keys[at : at + _LISTS_AT_ONCE]]}
            for at in range(0, len(keys), _LISTS_AT_ONCE)
        ]

    return when_due(transactions)


def all_registers(known: Acknowledged) -> Generator:
    """Return a read of every register that was written."""
    return when_due(lambda: [{"f": "read", "value": [key, None]} for key in known.registers])


def when_due(make: Callable[[], Generatorish]) -> Generator:
    """Return the generator that `make` returns after the load."""
    return numbered(lambda done: None if done else make())


class _Release(msgspec.Struct, frozen=True):
    """Releases the lock on the thread that got it, whose client may hold its lease."""

    known: Acknowledged

    def operation(self, context: Context) -> Answer:
        if self.known.grant is None:
            return None
        holder, token = self.known.grant
        process = context.processes[context.thread_of(holder)]
        if not context.is_free(process):
            return PENDING if context.has(process) else None
        return Operation(time_ns=context.time_ns, process=process, f="release", value=token), self

    def update(self, context: Context, event: Operation) -> Generator:
        return self


def _has_succeeded(completion: Operation) -> bool:
    return completion.type == "ok"


class _Insisting(msgspec.Struct, frozen=True):
    """For one thread: repeats each operation of `inner` until it has an answer that stands."""

    inner: Generator
    known: Settling
    read_limits: ReadLimits
    has_answer: Callable[[Operation], bool] = _has_succeeded
    unanswered: Operation | None = None
    """With the time of its next attempt."""
    began_ns: int = -1
    failing_since_ns: int = -1

    def operation(self, context: Context) -> Answer:
        process = context.some_free_process()
        if process is None:
            return PENDING
        if self.unanswered is not None:
            time_ns = max(context.time_ns, self.unanswered.time_ns)
            return replace(self.unanswered, process=process, time_ns=time_ns), self
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, inner = answer
        assert isinstance(item, Operation), "the final generators of workloads do not sleep"
        began_ns = item.time_ns if self.began_ns < 0 else self.began_ns
        return item, replace(self, inner=inner, unanswered=item, began_ns=began_ns)

    def update(self, context: Context, event: Operation) -> Generator:
        if self.unanswered is None or event.type == "invoke":
            return self
        if not self.has_answer(event):
            since_ns = event.time_ns if self.failing_since_ns < 0 else self.failing_since_ns
            is_late = event.time_ns - since_ns >= self.read_limits.recovery_ns + LAST_READS_NS
            # A wrong answer has made the run invalid; further ones would add nothing.
            if is_late or self.read_limits.timeouts.is_hopeless or event.is_wrong_answer:
                return NOTHING
            again = replace(self.unanswered, time_ns=event.time_ns + RETRY_NS)
            return replace(self, unanswered=again, failing_since_ns=since_ns)
        settled_ns = self.began_ns + self.read_limits.settle_ns
        may_be_stale = self.read_limits.may_be_stale or event.f == READ_BACK
        if (
            may_be_stale
            and self.unanswered.time_ns < settled_ns
            and not self.known.is_settled(event)
        ):
            # The pauses double, or a long wait would fill the history with large reads.
            pause_ns = max(RETRY_NS, event.time_ns - self.began_ns)
            pause_ns = min(pause_ns, self.read_limits.pause_max_ns)
            again = replace(self.unanswered, time_ns=min(event.time_ns + pause_ns, settled_ns))
            return replace(self, unanswered=again, failing_since_ns=-1)
        inner = self.inner.update(context, event)
        return replace(self, inner=inner, unanswered=None, failing_since_ns=-1)


def plain_ending(
    final: Generatorish, threads: range, recovery_ns: int, timeouts: ClientTimeouts
) -> Generatorish:
    """Return the final operations of a user's workload for `threads`.

    They are repeated until one succeeds, because the system may still recover, and then once more.
    """
    attempts = numbered(lambda _: None if timeouts.is_hopeless else final)
    again = each_thread(until_ok(delay(RETRY_NS, attempts)))
    return on_threads(threads, [time_limit(recovery_ns + LAST_READS_NS, again), final])
