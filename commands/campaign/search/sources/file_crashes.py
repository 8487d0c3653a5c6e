"""The source of ``explore --phase cluster`` and ``rejoin``: a search that only crashes one node of
a running cluster at its file operations.

A run without crashes shows the *crash sites*: the file operations of the leader and of a follower
under load, or those of a node that starts again. Each further run crashes one node at one of them.
The others must serve while it is down, it must serve again, and no acknowledged element may be
missing.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple, cast

from msgspec.structs import replace

from reprise.cluster.worlds.world import DiskCrash, DiskOperation
from reprise.commands.campaign.explore.operation_crashes import (
    KINDS,
    CrashFinding,
    OperationCrashes,
)
from reprise.commands.campaign.judge.goals import Goal, Goals
from reprise.commands.campaign.judge.run_record import DISK_CONTROL, RunRecord
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.many_seeds import SearchResult
from reprise.commands.campaign.search.policy import Claim, Work
from reprise.commands.campaign.search.sources.source import Answer, Source
from reprise.harness.checkers.run.episode_facts import PLANNED_FAULT, SITES_SEEN
from reprise.harness.checkers.run.rejoin import Rejoin
from reprise.harness.errors import RunFailed
from reprise.harness.generator import SECOND_NS
from reprise.harness.planned_fault_names import SERVING, STARTING, FileSite, site_from
from reprise.harness.scenario import At, ExactFault, Scenario
from reprise.harness.store import open_run
from reprise.nemesis.disk_crash import REJOIN, arguments_of
from reprise.nemesis.episodes.steps import EPISODE

RATE_HZ: Final = 50.0
"""Of all clients together: at the end every element is read from every node."""
WATCHED_S: Final = 2.0
RARE_S, RARE_SHARE = 30.0, 0.1
"""If so short a load has no rename, as a snapshot would: how long a second run waits for one, and
its largest share of the budget.
"""
_AFTER_WARM_UP: Final = At(time_s=0.5)
_ORDER: Final = ("rename", "write", "fsync")
_FIRED: Final = "disk_crashes"


class _FileCrash(NamedTuple):
    """A crash of the leader, a follower or the first node, at a crash site that was seen within
    `wait_s`.
    """

    target: str
    crash: DiskCrash
    wait_s: float

    @property
    def kind(self) -> tuple[str, ...]:
        return self.target, self.crash.operation, self.crash.path

    @property
    def name(self) -> str:
        return f"{self.target}: {self.crash.operation} {self.crash.number} of {self.crash.path}"


class FileCrashes(Source):
    """Plans the runs with one crash each for `scenario`. With `restart` the crash sites are those
    of a start.
    """

    def __init__(
        self, scenario: Scenario, budget_s: float, *, restart: bool, power: bool, most: int | None
    ) -> None:
        self.scenario = replace(scenario, rate=RATE_HZ, time_limit_s=1.0, must_strike=False)
        self._number = 0
        self._restart, self._power, self._most = restart, power, most
        self._rare_s = 0.0 if restart else min(RARE_S, RARE_SHARE * budget_s)
        self._watched_s = WATCHED_S
        self._planned: dict[str, _FileCrash] = {}
        self._faults = deque([self._watching()])

    def claim(self, left_s: float) -> Claim | None:
        return Claim(Work.NEW_FAULTS, self._watched_s) if self._faults else None

    def next_attempt(self, left_s: float) -> Answer:
        fault, goals = self._faults.popleft()
        scenario = replace(self.scenario, seed=self.scenario.seed + self._number, faults=[fault])
        self._number += 1
        return Attempt(self._number - 1, scenario, goals=goals)

    def learn(self, result: AttemptResult) -> None:
        """Plan a crash at each site that a run without crashes has seen."""
        if result.record.goals or result.record.valid is not True:
            return
        for planned in self._crashes_at(result.record.facts.get(SITES_SEEN, {})):
            if self._watched_s == WATCHED_S or planned.crash.operation == "rename":
                self._planned[planned.name] = planned
        if self._watched_s < self._rare_s and not self._operations()["rename"]:
            self._watched_s = self._rare_s
            self._faults.append(self._watching())
            return
        counts = Counter(planned.kind for planned in self._planned.values())

        def rank(planned: _FileCrash) -> tuple[int, ...]:
            """So a limit leaves out what differs least from what was tried."""
            return planned.crash.number, counts[planned.kind], _ORDER.index(planned.crash.operation)

        ranked = sorted(self._planned.values(), key=rank)
        self._faults.extend(map(self._crashing, ranked[: self._most]))

    def add_goals(self, goals: Goals, tally: Tally) -> Goals:
        return replace(goals, wanted=[*goals.wanted, *map(Goal, self._planned)], facts={_FIRED: 1})

    def result(self, found: SearchResult) -> OperationCrashes:
        """Return what the search has covered. Raises RunFailed if it failed without a crash."""
        if found.first and not found.first.goals:
            what = _first_findings(found.first)
            raise RunFailed(f"the system fails without crashes: {what}; see {found.first.run}")
        seeds, records = found.tally.telling_seeds, found.tally.records
        crashes, operations = [seed for seed in seeds if seed.goals], self._operations()
        doubts = [record for record in crashes if record.run and record.outcome == "unknown"]
        controls = [record for record in records if record.state == DISK_CONTROL]
        doubts += [control for control in controls if control.outcome == "unknown"]
        errors = [record.what for record in records if record.outcome == "error"]
        return OperationCrashes(
            valid=found.valid,
            operations={kind: operations[kind] for kind in KINDS},
            crashes=len(crashes),
            struck=sum(bool(record.facts.get(_FIRED)) for record in crashes),
            left_out=len(self._planned) - len(crashes),
            start_s=seeds[0].first_start_s,
            findings=[self._finding(record) for record in crashes if record.is_failure],
            unknown=[
                *errors,
                *(f"{_first_findings(record)}; see {record.run}" for record in doubts),
            ],
            no_rename_in_s=0.0 if self._restart or operations["rename"] else round(self._watched_s),
            zeros=self.scenario.zeros,
        )

    def _operations(self) -> Counter[str]:
        return Counter(planned.crash.operation for planned in self._planned.values())

    def _watching(self) -> tuple[ExactFault, tuple[str, ...]]:
        steps = [f"sleep {round(1000 * self._watched_s)}"]
        if self._restart:
            steps = ["kill follower", "await-calm"]
        value = {PLANNED_FAULT: "places", "steps": steps}
        return ExactFault(f=EPISODE, when=_AFTER_WARM_UP, value=value), ()

    def _crashes_at(self, seen: Mapping[str, Mapping[str, int]]) -> list[_FileCrash]:
        planned_crashes = []
        for target, sites in seen.items():
            role = target.partition(" ")[2]
            # The counts are those of all nodes that have the role.
            nodes = {"leader": 1, "follower": self.scenario.nodes - 1}.get(
                role, self.scenario.nodes
            )
            for site_name, count in sites.items():
                site = site_from(site_name)
                phase = STARTING if self._restart else SERVING
                if isinstance(site, FileSite) and site.operation in KINDS and site.phase == phase:
                    operation = cast("DiskOperation", site.operation)
                    crash = DiskCrash(operation, site.files, power=self._power)
                    planned_crashes += [
                        _FileCrash(role or "n1", replace(crash, number=number), self._watched_s)
                        for number in range(1, 1 + (count if self._restart else -(-count // nodes)))
                    ]
        return planned_crashes

    def _crashing(self, planned: _FileCrash) -> tuple[ExactFault, tuple[str, ...]]:
        value: dict[str, Any] = {
            **arguments_of(planned.crash),
            REJOIN: True,
            "restart": self._restart,
            "wait_ns": round(planned.wait_s * SECOND_NS),
        }
        fault = ExactFault(
            f="disk-crash", targets=[planned.target], value=value, when=_AFTER_WARM_UP
        )
        return fault, (planned.name,)

    def _finding(self, failure: RunRecord) -> CrashFinding:
        history = open_run(Path(failure.run)).read_history().operations
        fired = [
            operation.value.get("struck", {})
            for operation in history
            if operation.f == "disk-crash"
        ]
        path = "".join(at.partition(" of ")[2] for nodes in fired for at in nodes.values())
        crash = self._planned[failure.goals[0]].crash
        return CrashFinding(crash, path, _first_findings(failure), failure.run)


def _first_findings(record: RunRecord) -> str:
    """A failed rejoin names its crash, so it comes before the finding that has caused it."""
    evidence = open_run(Path(record.run)).read_results().evidence
    rejoin = [finding for finding in evidence if finding["checker"] == Rejoin.name]
    lines = (finding["what"].partition("\n")[0] for finding in [*rejoin[:1], *evidence[:1]])
    return "; ".join(dict.fromkeys(lines))
