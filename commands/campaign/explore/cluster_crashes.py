"""Crash a node of a running cluster at every write, fsync and rename, while clients write.

A run without crashes gives the operations, from the ledgers of the disks: those of the leader and
of a follower under load, or those of a node that starts again. Then further runs crash a node at
one of them after the other. Each time the others must serve while it is down, it must serve again
before the next crash, and at the end no acknowledged element may be missing. If elements are
missing, the crash that is suspected is repeated in a run of its own.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from itertools import takewhile
from typing import Any

import msgspec

from cluster.ledger import LedgerRecord
from cluster.worlds.disks.file_kinds import file_kind
from cluster.worlds.system.world import SystemWorld
from cluster.worlds.world import DiskCrash
from commands.campaign.explore.operation_crashes import KINDS, CrashFinding, OperationCrashes
from commands.campaign.run.outcome import Finished
from commands.campaign.run.storing import store_finished
from commands.campaign.systems.execution import execute_system
from commands.campaign.systems.repeats import LOST_MAX
from harness.checkers.checker import Valid, merge_valid
from harness.checkers.run.exact_faults import ExactFaults
from harness.checkers.run.logged_errors import LoggedErrors
from harness.checkers.run.rejoin import Rejoin
from harness.errors import RunFailed
from harness.generator import SECOND_NS
from harness.history.operation import NEMESIS, Operation
from harness.scenario import NO_NEMESIS, At, FaultEntry, Scenario
from harness.store import RunFolder, Store
from nemesis.disk_crash import REJOIN, arguments_of
from nemesis.ready import until_ready

RATE_HZ = 50.0
"""Operations per second of all clients together: at the end every element is read from
every node.
"""
RECORDED_S = 2.0
"""How long the operations under load are recorded."""
RARE_S, RARE_SHARE = 30.0, 0.1
"""If that has no rename, as a snapshot would: how long a second record waits for one, and its
largest share of the budget.
"""
WARM_UP_S = 0.5
"""Load before the first crash, and before the record."""
RUN_S = 30.0
"""No crash begins later in a run; what is left then waits for the next one."""
ALONE_TIMES = 2
"""How often a suspected crash is repeated alone."""


class ClusterCrash(msgspec.Struct, frozen=True):
    """A crash of `target`: the leader, a follower, or a node by its name."""

    target: str
    crash: DiskCrash


def cluster_crashes(
    records: Mapping[str, Iterable[LedgerRecord]], *, power: bool
) -> list[ClusterCrash]:
    """Return the crashes before each operation in `records` (target -> what its disk did).

    Operations are counted for each kind of file, because no two runs write everything in the same
    order. The first of each kind come first, and rare kinds before others, so that a limit leaves
    out what differs least.
    """
    kinds = Counter(
        (target, record.operation, file_kind(record.path))
        for target, operations in records.items()
        for record in operations
        if record.operation in KINDS
    )
    rare_first = sorted(kinds.items(), key=lambda item: item[1])
    return [
        ClusterCrash(target, DiskCrash(operation, file, number, power=power))  # type: ignore[arg-type]  # one of KINDS
        for number in range(1, max(kinds.values(), default=0) + 1)
        for (target, operation, file), count in rare_first
        if number <= count
    ]


def verdict_of(checkers: Mapping[str, Mapping[str, Any]]) -> Valid:
    """Return the verdict of a run by its `checkers`, where crashes may be left for the next run."""
    return merge_valid([one["valid"] for name, one in checkers.items() if name != ExactFaults.name])


def crashes_in(history: Sequence[Operation]) -> list[Operation]:
    """Return the completions of the crashes in `history`, up to the first one that found no node to
    crash.
    """
    done = [one for one in history if one.process == NEMESIS and one.f == "disk-crash"][1::2]
    return [*takewhile(lambda one: one.value.get("nodes"), done)]


def suspect(finding: Mapping[str, Any], history: Sequence[Operation]) -> int:
    """Return which of `crashes_in` to suspect of a finding: the first one that ended after what it
    names, such as the operation that added a lost element; else the last one.
    """
    first = next(iter(finding.get("operations", ())), None)
    time_ns = finding.get("time_ns", 0) if first is None else history[first].time_ns
    ended_ns = [crash.time_ns for crash in crashes_in(history)]
    later = (place for place, end_ns in enumerate(ended_ns) if end_ns >= time_ns)
    return next(later, len(ended_ns) - 1)


def explore_cluster(
    scenario: Scenario,
    store: Store,
    start_time: str,
    *,
    restart: bool,
    power: bool,
    crashes_max: int | None,
    budget_s: float,
    progress: Callable[[int, int, int], None],
) -> OperationCrashes:
    """Explore a running cluster for about `budget_s` seconds; `scenario` names system, workload and
    nodes.

    With `restart` the operations are those of a node that starts again. `progress` gets the crashes
    done, all crashes and the findings. Raises RunFailed if the system does not work without
    crashes.
    """
    return _Exploration(scenario, store, start_time, restart=restart, power=power).explore(
        crashes_max, time.monotonic() + budget_s, progress
    )


class _Exploration:
    def __init__(
        self, scenario: Scenario, store: Store, start_time: str, *, restart: bool, power: bool
    ) -> None:
        self._scenario = msgspec.structs.replace(scenario, rate=RATE_HZ)
        self._store = store
        self._start_time = start_time
        self._restart = restart
        self._power = power
        self._did_not_start = 0
        self._rename_wait_s = RECORDED_S
        self.findings: list[CrashFinding] = []
        self.unknown: list[str] = []
        self.struck = 0

    def explore(
        self, crashes_max: int | None, end_s: float, progress: Callable[[int, int, int], None]
    ) -> OperationCrashes:
        records, start_s = self._record(RECORDED_S)
        rare_s = min(RARE_S, RARE_SHARE * (end_s - time.monotonic()))
        recorded_s = RECORDED_S
        if not self._restart and rare_s > RECORDED_S and not _renames(records):
            recorded_s, self._rename_wait_s = rare_s, rare_s
            for target, renames in _renames(self._record(rare_s)[0]).items():
                records.setdefault(target, []).extend(renames)
        crashes = cluster_crashes(records, power=self._power)
        waiting = crashes[:crashes_max]
        allowed = len(waiting)
        done = 0
        while waiting:
            left_s = end_s - time.monotonic()
            if done and left_s <= 0:
                break
            tried = self._crash(waiting, max(1.0, min(left_s, RUN_S)))
            waiting = waiting[tried:]
            done += tried
            progress(done, allowed, len(self.findings))
        operations = Counter(
            record.operation for of_target in records.values() for record in of_target
        )
        passed: Valid = "unknown" if self.unknown or not self.struck else True
        return OperationCrashes(
            valid=False if self.findings else passed,
            operations={kind: operations[kind] for kind in KINDS},
            crashes=done,
            struck=self.struck,
            left_out=len(crashes) - done,
            start_s=start_s,
            findings=self.findings,
            unknown=self.unknown,
            no_rename_in_s=0.0 if self._restart or _renames(records) else round(recorded_s),
        )

    def _record(self, recorded_s: float) -> tuple[dict[str, list[LedgerRecord]], float]:
        """Return what the disks do without crashes, and how long the first start took."""
        records: dict[str, list[LedgerRecord]] = {}
        start_s = 0.0

        async def watch(world: SystemWorld) -> None:
            nonlocal start_s
            start_s = world.first_start_ns / SECOND_NS
            await world.sleep(round(WARM_UP_S * SECOND_NS))
            roles = await _roles(world)
            if self._restart:
                roles = dict([*roles.items()][-1:])
                [node] = roles.values()
                await world.kill(node)
            since = {node: world.disk_position(node) for node in roles.values()}
            if self._restart:
                await world.start(node)
                await until_ready(world, [node])
            else:
                await world.sleep(round(recorded_s * SECOND_NS))
            for target, node in roles.items():
                records[target] = world.disk_records(node, since[node])

        scenario = msgspec.structs.replace(
            self._scenario, nemesis=[NO_NEMESIS], time_limit_s=WARM_UP_S + recorded_s + 1
        )
        finished, folder = self._run(scenario, beside=watch)
        if finished.results.valid is not True:
            store_finished(finished, folder)
            what = finished.results.evidence[0]["what"]
            raise RunFailed(f"the system fails without crashes: {what}; see {folder.path}")
        self._store.remove(folder)
        return records, start_s

    def _crash(self, waiting: Sequence[ClusterCrash], load_s: float) -> int:
        """Crash nodes for `load_s` seconds, and return how many of `waiting` had their turn."""
        finished, folder = self._run(self._with_crashes(waiting, load_s))
        crashes = crashes_in(finished.history)
        valid = verdict_of(finished.results.checkers)
        tried = len(crashes)
        if valid is False and crashes:
            place = suspect(_blaming_finding(finished), finished.history)
            tried = place + 1
            self._keep(waiting[place], crashes[place], finished, folder)
        elif valid is not True or not crashes:
            store_finished(finished, folder)
            reason = next((one["what"] for one in finished.results.evidence), "no crash began")
            self.unknown.append(f"{reason}; see {folder.path}")
            tried = max(1, tried)
        else:
            self._store.remove(folder)
        self.struck += sum(bool(one.value["struck"]) for one in crashes[:tried])
        return tried

    def _keep(
        self, suspected: ClusterCrash, crash: Operation, finished: Finished, folder: RunFolder
    ) -> None:
        """Keep the run that failed: `finished`, or one with this crash alone if that fails
        as well.
        """
        certain = _blaming_finding(finished)["checker"] == Rejoin.name
        crashes = len(crashes_in(finished.history))
        together = "" if certain or crashes == 1 else f" (in a run of {crashes} crashes)"
        scenario = self._with_crashes([suspected], 1.0)
        for _ in range(ALONE_TIMES if together else 0):
            again, its_folder = self._run(scenario)
            if again.results.valid is False and (alone := crashes_in(again.history)):
                self._store.remove(folder)
                [crash], finished, folder, together = alone, again, its_folder, ""
                break
            self._store.remove(its_folder)
        store_finished(finished, folder)
        path = next(iter(crash.value["struck"].values()), "").partition(" of ")[2]
        told = (_blaming_finding(finished), finished.results.evidence[0])
        what = "; ".join(dict.fromkeys(one["what"] for one in told)) + together
        self.findings.append(CrashFinding(suspected.crash, path, what, str(folder.path)))

    def _with_crashes(self, crashes: Collection[ClusterCrash], load_s: float) -> Scenario:
        """Return the scenario with these crashes, one after the other."""
        options = {"restart": True} if self._restart else {}
        patient = {"wait_ns": round(self._rename_wait_s * SECOND_NS)}
        faults = [
            FaultEntry(
                f="disk-crash",
                targets=[one.target],
                value={**arguments_of(one.crash), REJOIN: True, **options}
                | (patient if one.crash.operation == "rename" else {}),
                when=At(time_s=WARM_UP_S),
            )
            for one in crashes
        ]
        return msgspec.structs.replace(self._scenario, faults=faults, time_limit_s=round(load_s, 1))

    def _run(self, scenario: Scenario, beside: Any = None) -> tuple[Finished, RunFolder]:
        """Run `scenario` in a new folder. Raises RunFailed if the system did not start several
        times.
        """
        while True:
            try:
                with self._store.new_run(self._scenario.name, self._start_time) as folder:
                    return execute_system(scenario, folder, beside=beside), folder
            except RunFailed:
                self._did_not_start += 1
                if beside or self._did_not_start == LOST_MAX:
                    raise


def _renames(records: Mapping[str, list[LedgerRecord]]) -> dict[str, list[LedgerRecord]]:
    """Return the renames of each target that has any."""
    found = {
        target: [one for one in done if one.operation == "rename"]
        for target, done in records.items()
    }
    return {target: renames for target, renames in found.items() if renames}


def _blaming_finding(finished: Finished) -> Mapping[str, Any]:
    """Return the finding that tells best which crash is to blame.

    A failed rejoin names its crash. A line of a log comes last, because its time is not known.
    """
    rejoin = finished.results.checkers.get(Rejoin.name)
    if rejoin is not None and rejoin.valid is False:
        return rejoin.evidence[0]
    return min(finished.results.evidence, key=lambda found: found["checker"] == LoggedErrors.name)


async def _roles(world: SystemWorld) -> dict[str, str]:
    """Return the leader and a follower by their roles, or the first node if there is no leader."""
    for node in world.nodes:
        state = await world.inspect(node)
        if state is not None and state["role"] == "leader":
            return {"leader": node, "follower": next(one for one in world.nodes if one != node)}
    return {world.nodes[0]: world.nodes[0]}
