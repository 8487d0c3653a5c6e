"""Watch the history for what a system goes on refusing after the nemesis has undone its faults.

That may be everything at one node, the writes of one key, all writes or one kind of operation, if
it had worked before. The next crash may cure a stuck node or key, and a run ends with a crash of
every node. So after each episode (a script of faults and waits) the nemesis waits until each
refusal has ended, or has lasted for the recovery timeout.

An application may refuse one kind of call with good reason. That only stops the faults, and the
*ending* of the run, its final reads and writes, decides.
"""

from collections.abc import Collection
from typing import Final, NamedTuple

from msgspec.structs import replace

from reprise.cluster.worlds.run_settings import settings_of
from reprise.cluster.worlds.run_signals import signals_of
from reprise.cluster.worlds.world import World
from reprise.harness.checkers.run.operation_kinds import is_answer
from reprise.harness.checkers.run.rejoin import broken_at
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.joint import plain_name, workload_of
from reprise.harness.history.operation import NEMESIS, SPARE_DELETE, Operation
from reprise.harness.history.promise_calls import ARGS, RESULT, is_call, is_read
from reprise.nemesis.episodes.waits import wait_until

WRITES: Final = ("write", "add", "enqueue", "transfer")
READS: Final = ("read", "txn", "dequeue")
"""A correct system may refuse all other operations again and again."""
_LEFT_TO_THE_ENDING: Final = ("cas", "delete", SPARE_DELETE, "compact", "acquire", "release")
_RARE_KIND_NS: Final = SECOND_NS // 2
"""How long an episode waits for a client to try one of these. It can ask only for workloads."""


class Refused(NamedTuple):
    """What is refused: all at one ``node``, the writes of one ``key``, all ``writes``, one
    ``operation`` such as ``counter/add``, or the effects of all ``jobs``.
    """

    kind: str
    name: str = ""


_JOBS: Final = Refused("jobs")
_OF_JOBS: Final = ("submit", "effects", "jobs/submit", "jobs/effects")


def _counts_as(event: Operation) -> str:
    """Return the name of an operation; for one of a promise, that of a shipped one like it."""
    f = plain_name(event.f)
    if not is_call(event.value):
        return f
    if is_read(event.value):
        return "read"
    # An application may have good reasons to refuse, such as an empty stock.
    return "" if event.type == "fail" else "add"


def _kind_of(event: Operation) -> str:
    """Return the name of an operation that only the ending can judge; else ``""``."""
    if is_call(event.value):
        return plain_name(event.f)  # workloads that run together share no method
    is_left = plain_name(event.f) in _LEFT_TO_THE_ENDING or event.f == "lock/write"
    return event.f if is_left else ""


class RefusalWatch:
    """Follows the operations that began since `count_from`."""

    def __init__(self, *, has_jobs: bool = False) -> None:
        self._has_jobs = has_jobs
        self._since_ns = 0
        self._invoked_ns: dict[int, int] = {}
        self._ever_granted: set[Refused] = set()
        self._granted: set[Refused] = set()
        self._last_failure: dict[Refused, Operation] = {}
        self._writing: set[str] = set()
        self._calls_worked: set[str] = set()
        self._calls_since: dict[str, bool] = {}
        """The kinds of calls that have ended, and whether any has got an answer."""
        self._calls_begun: set[str] = set()
        self._calls_of_promises: set[str] = set()
        self._jobs: set[int] = set()
        self._first_effects: int | None = None

    def count_from(self, time_ns: int) -> None:
        """Forget what was granted and refused so far."""
        self._since_ns = time_ns
        self._granted, self._last_failure, self._writing = set(), {}, set()
        self._calls_since.clear()
        self._calls_begun.clear()
        self._jobs.clear()
        self._first_effects = None

    def see(self, event: Operation) -> None:
        """Note an event of the history."""
        f = _counts_as(event)
        if event.process == NEMESIS:
            return
        if kind := _kind_of(event):
            self._see_call(kind, event)
        if event.type == "invoke":
            self._invoked_ns[event.process] = event.time_ns
            return
        if self._invoked_ns.pop(event.process, -1) < self._since_ns:
            return
        if workload_of(event.f) == "lock":
            return
        asked = [Refused("node", event.node)]
        if f in WRITES or (f == "txn" and any(step[0] != "r" for step in event.value)):
            asked.append(Refused("writes"))
            if event.type == "ok":
                self._writing.add(event.node)
        # The only kind of write of a workload that runs alone is among the writes already.
        is_one_of_several = Refused("writes") in asked and workload_of(event.f)
        if not kind and (is_one_of_several or f == "dequeue"):
            asked.append(Refused("operation", event.f))
        if f == "write" and event.node in self._writing:  # a follower refuses every key
            asked.append(Refused("key", str(event.value[0])))
        if event.type == "ok":
            self._granted.update(asked)
            self._ever_granted.update(asked)
            if self._has_jobs and event.f in _OF_JOBS:
                self._see_jobs(event)
        elif f in WRITES or f in READS:
            self._last_failure.update(dict.fromkeys(asked, event))

    def _see_call(self, kind: str, event: Operation) -> None:
        if is_call(event.value):
            self._calls_of_promises.add(kind)
        if is_answer(event):
            self._calls_worked.add(kind)
        if event.type == "invoke":
            self._calls_begun.add(kind)
        elif self._invoked_ns.get(event.process, -1) >= self._since_ns:
            self._calls_since[kind] = self._calls_since.get(kind, False) or is_answer(event)

    async def stopped_calls(self, world: World, gap_ns: int) -> list[str]:
        """Wait until each kind of call that once got an answer has got one again; return those
        that only fail. One that has not ended within `gap_ns` is no longer tried.
        """
        signals = signals_of(world)

        def awaited() -> frozenset[str]:
            due = frozenset(call for call in self._calls_worked if not self._calls_since.get(call))
            signals.awaited_kinds = frozenset() if signals.has_failed else due
            return signals.awaited_kinds

        def failing() -> list[str]:
            return sorted(awaited() & self._calls_since.keys())

        def coming() -> frozenset[str]:
            return awaited() & (self._calls_begun | self._calls_of_promises)

        if broken_at(world.trace()):  # a broken node may own the data
            return []
        try:
            await wait_until(world, lambda: awaited() == coming(), _RARE_KIND_NS)
            await wait_until(world, lambda: coming() <= self._calls_since.keys(), gap_ns)
            await wait_until(world, lambda: not failing(), settings_of(world).standstill_ns)
            return failing()
        finally:
            signals.awaited_kinds = frozenset()

    def _see_jobs(self, event: Operation) -> None:
        """Note whether jobs still take effect. If a worker hangs, every call goes on succeeding."""
        if not is_read(event.value):
            self._jobs.update(event.value[ARGS])
        elif isinstance(effects := event.value[RESULT], list):
            if self._first_effects is None:
                self._first_effects = len(effects)
            if effects:
                self._ever_granted.add(_JOBS)
            is_new = (type(job) is int and job in self._jobs for job in effects)
            if len(effects) > self._first_effects or any(is_new):
                self._granted.add(_JOBS)
            elif self._jobs:
                error = f"job {min(self._jobs)} is acknowledged, and has had no effect"
                self._last_failure[_JOBS] = replace(event, error=error)

    def all_operations_work(self) -> bool:
        """Return whether each operation that once succeeded has done so again."""
        return all(refused.kind != "operation" for refused in self._ever_granted - self._granted)

    def lasting(self, nodes: Collection[str], tried_since_ns: int) -> dict[Refused, str]:
        """Return what once worked and now only fails, with its last error. Only these `nodes`
        must serve. What no client tries any more cannot be judged.
        """
        found = {
            refused: failure.error
            for refused, failure in self._last_failure.items()
            if refused in self._ever_granted
            and refused not in self._granted
            and failure.time_ns >= tried_since_ns
            and (refused.kind != "node" or refused.name in nodes)
        }
        if Refused("writes") in found:  # one cause, and not one more for each workload
            return {
                refused: error for refused, error in found.items() if refused.kind != "operation"
            }
        return found
