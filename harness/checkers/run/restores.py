"""Check a run in which the nemesis has restored all nodes from a backup.

A restore rightly takes acknowledged writes back, which would fail any checker of data.
`across_restores` wraps such a checker, so that it demands only what the backup must contain. The
checker `Restores` counts the restores that prove something, for the report of a pass.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Any, Final

from msgspec.structs import replace

from reprise.cluster.trace import Event, Restored, Stopped
from reprise.harness.checkers.checker import Checker, Run, Verdict, check_safely
from reprise.harness.checkers.finding import STIMULUS, Finding
from reprise.harness.checkers.run.synced_writes import MemoryLoss, read_back
from reprise.harness.checkers.trace_views import rare_events
from reprise.harness.checkers.traits import Tick, Traits, traits_of
from reprise.harness.history.joint import plain_name, workload_of
from reprise.harness.history.operation import NEMESIS
from reprise.harness.history.restored import RestoreWindow, taken_back
from reprise.harness.history.writes import is_acknowledged_write

RESTORED: Final = "backups restored"
_SECOND_NS: Final = 1_000_000_000


def restores_in(trace: Sequence[Event]) -> list[Restored]:
    """Return one event for each restore; the trace has one for each node."""
    events = (event for event in rare_events(trace) if isinstance(event, Restored))
    return [*{event.began_ns: event for event in events}.values()]


def across_restores(checker: Checker) -> Checker:
    """Return `checker` for a run with restores, which take back only what clients have seen."""
    traits = traits_of(checker)
    is_of_data = traits.promise == "data" and traits.after_restore != "goes on"
    return _AcrossRestores(checker) if is_of_data else checker


class _AcrossRestores:
    """Judges the time until each restore as a run that was cut off there, and then the whole run
    without what the restores may have taken back.
    """

    def __init__(self, checker: Checker) -> None:
        self.name, self.traits = checker.name, traits_of(checker)
        self._checker = checker

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        restores = restores_in(run.trace)
        doubts: list[dict[str, Any]] = []
        for number, restore in enumerate(restores if self.traits.judges_part else ()):
            before = [event for event in run.history if event.time_ns <= restore.began_ns]
            verdict = self._judged(replace(run, history=before, is_cut_off=True), restores[:number])
            if verdict.valid is False:
                return verdict
            if verdict.valid is not True:
                doubts += filter(_is_doubt, verdict.evidence)
        verdict = self._judged(run, restores)
        if doubts and verdict.valid is not False:
            return replace(verdict, valid="unknown", evidence=[*doubts, *verdict.evidence])
        return verdict

    def _judged(self, run: Run, restores: Sequence[Restored]) -> Verdict:
        if not restores:
            return check_safely(self._checker, run)
        keeps = self.traits.after_restore == "keeps the backup"
        windows = [
            RestoreWindow(event.applied_ns if keeps else -1, event.at_ns) for event in restores
        ]
        kept = self.traits.kept_by_restore
        history = taken_back(run.history, windows, kept, asks_later_reads=keeps)
        verdict = check_safely(self._checker, replace(run, history=history))
        if verdict.valid is not False:
            return verdict
        evidence = [_after(restores[-1], found) for found in verdict.evidence]
        return replace(verdict, evidence=evidence)


def _is_doubt(evidence: dict[str, Any]) -> bool:
    """Return whether a violation may have gone unseen. That a part shows too little is usual."""
    found = Finding.of(evidence)
    return found.blocks_pass or found.invariant not in ("", STIMULUS)


def _after(restore: Restored, found: dict[str, Any]) -> dict[str, Any]:
    note = (
        f"at {restore.at_ns / _SECOND_NS:.1f} s all nodes got a backup of {restore.saved_at}, "
        f"which had applied the writes until {restore.applied_ns / _SECOND_NS:.1f} s"
    )
    return found | {"circumstances": "; ".join(filter(None, [note, found.get("circumstances")]))}


class Restores:
    """Counts the restores after which writes of the backup were read, new ones were taken, and all
    `nodes` have restarted. Always valid: the other checkers find what is wrong.
    """

    name = "restores"
    traits = Traits(
        promise="none",
        scope="the run",
        is_main=True,
        rests_on_data=True,
        ticks=(
            Tick(
                RESTORED,
                "{restores_proven:restore}; {writes_in_backups:write} read back",
                needs=(
                    ("restores_of_unknown_data", "local_state, or a backup at the leader"),
                    ("restores_without_restart", "writes before and after a later restart of all"),
                ),
                counter="restores_proven",
            ),
        ),
    )

    def __init__(self, nodes: Sequence[str], *, counts_transfers: bool = True) -> None:
        """Without `counts_transfers` the system promises just the total, which an empty backup
        may have too.
        """
        self._nodes, self._counts_transfers = nodes, counts_transfers

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the facts of its tick."""
        facts = Counter(restores_proven=0, writes_in_backups=0)
        for restore, own in _each_with_its_run(restores_in(run.trace), run):
            if not restore.applied_ns:
                facts["restores_of_unknown_data"] += 1
            elif not self._has_lived_on(restore, own):
                facts["restores_without_restart"] += 1
            elif writes := self._read_back(restore, own):
                facts.update(restores_proven=1, writes_in_backups=writes)
        return Verdict(valid=True, facts=dict(facts))

    def _has_lived_on(self, restore: Restored, run: Run) -> bool:
        """Return whether each node has stopped between two later writes."""
        later = (operation for operation in run.history if operation.time_ns > restore.at_ns)
        writes_ns = [operation.time_ns for operation in later if is_acknowledged_write(operation)]
        stops = (event for event in run.trace if isinstance(event, Stopped) and writes_ns)
        return {*self._nodes} <= {
            stop.node for stop in stops if writes_ns[0] < stop.at_ns < writes_ns[-1]
        }

    def _read_back(self, restore: Restored, run: Run) -> int:
        by_workload = defaultdict(list)
        window = RestoreWindow(restore.applied_ns, restore.at_ns)
        for operation in taken_back(run.history, [window], asks_later_reads=False):
            counts = self._counts_transfers or plain_name(operation.f) != "transfer"
            if counts and operation.process != NEMESIS and operation.type in ("invoke", "ok"):
                by_workload[workload_of(operation.f)].append(operation)
        loss = MemoryLoss(restore.at_ns, {*self._nodes})
        return sum(read_back(events, [loss]) for events in by_workload.values())


def _each_with_its_run(restores: Sequence[Restored], run: Run) -> Iterator[tuple[Restored, Run]]:
    """Yield each restore with the run until the next one."""
    for restore, following in zip(restores, [*restores[1:], None], strict=False):
        end_ns = following.began_ns if following else float("inf")
        history = [operation for operation in run.history if operation.time_ns <= end_ns]
        trace = [event for event in rare_events(run.trace) if event.at_ns <= end_ns]
        yield restore, replace(run, history=history, trace=trace)
