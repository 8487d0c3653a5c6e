"""The parts of planning a test that the reference cluster and users' systems share: the names of
nodes, random and exact faults, and `make_test`, which composes the phases of a run (load with
faults, healing, final operations) and the checkers of its faults. A *package* is a nemesis with its
generator, as in Jepsen.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from types import MappingProxyType
from typing import Any

import msgspec

from reprise.cluster.worlds.run_signals import RunSignals
from reprise.harness.checkers.composition import compose_checkers
from reprise.harness.checkers.run.episode_effects import EpisodeFacts
from reprise.harness.checkers.run.exact_faults import ExactFaults
from reprise.harness.checkers.run.named_faults import NamedFaults
from reprise.harness.checkers.run.wall_clocks import WallClocks
from reprise.harness.errors import UserMistake
from reprise.harness.generator import SECOND_NS, Generatorish, any_of, nemesis, sleep
from reprise.harness.runner.client import Nemesis
from reprise.harness.runner.test import (
    OVERTIME_NS,
    Test,
    Workload,
    arrange,
    exact_faults,
    triggers_of,
)
from reprise.harness.scenario import (
    ALL_NEMESES,
    FAULT_ROUND,
    NO_NEMESIS,
    SURVIVABLE,
    At,
    ExactFault,
    Scenario,
)
from reprise.nemesis.catalogue import (
    NEED_NOT_SURVIVE,
    NEMESES,
    SYSTEM_CLASSES,
    check_fault,
    check_trigger,
    needs_of_fault,
)
from reprise.nemesis.disk_crash import REJOIN
from reprise.nemesis.episodes.listed_faults import effect_of
from reprise.nemesis.episodes.schedule import EPISODES
from reprise.nemesis.episodes.steps import EPISODE
from reprise.nemesis.exact import ExactSteps
from reprise.nemesis.package import Composed, Package, compose
from reprise.nemesis.process import ProcessNemesis

WARM_UP_NS = SECOND_NS // 2
"""When faults begin. Before a leader is elected all faults have the same effect."""


class PlannedTest(msgspec.Struct, frozen=True, kw_only=True):
    """What is judged at the end of a run: its scenario and test."""

    scenario: Scenario
    test: Test
    drawn: dict[str, Any]
    """The values that were drawn or given, for the results."""
    patience_s: float = 0.0
    """How long one wait of the run for a recovery and for earlier work may take."""


def node_names(count: int) -> tuple[str, ...]:
    """Return ``n1``, ``n2`` ..."""
    return tuple(f"n{number}" for number in range(1, count + 1))


def possible_nemeses(
    abilities: frozenset[str], options: Mapping[str, Any], without: Collection[str] = ()
) -> list[str]:
    """Return the nemeses that need no more than `abilities` when they are made with `options`.

    Those named in `without` are left out, and are not made.
    """
    return [
        name
        for name, make in NEMESES.items()
        if name not in without and make(options).needs <= abilities
    ]


def expand_groups(named: Iterable[str], possible: list[str]) -> list[str]:
    """Return each of the `named` nemeses once; ``all`` and ``survivable`` stand for `possible`
    ones.
    """
    possible = [name for name in possible if name != EPISODES]
    groups = {
        ALL_NEMESES: possible,
        SURVIVABLE: [name for name in possible if name not in NEED_NOT_SURVIVE],
    }
    return list(dict.fromkeys(member for name in named for member in groups.get(name, [name])))


def random_packages(
    names: Iterable[str],
    options: Mapping[str, Any],
    intervals_s: Mapping[str, float] = MappingProxyType({}),
) -> list[Package]:
    """Return the named nemeses, each at its pace in `intervals_s` unless `options` has
    ``interval_s``.
    """
    return [
        NEMESES[name](
            {"interval_s": intervals_s[name], **options} if name in intervals_s else options
        )
        for name in names
        if name != NO_NEMESIS
    ]


def with_ending(
    packages: Sequence[Package],
    ending: Sequence[Nemesis],
    first: Collection[str] = (),
    steps: type[ExactSteps] = ExactSteps,
) -> Package:
    """Compose `packages` and the nemeses that end a run. Those named in `first` fire at least
    once. `steps` carries out single steps, such as the healing.
    """
    last = Composed([steps(), ProcessNemesis(), *ending])
    return compose([*packages, Package(name="ending", nemesis=last, generator=None)], first=first)


def exact_package(
    scenario: Scenario,
    nodes: tuple[str, ...],
    nemeses: Sequence[Nemesis] = (),
    ending: Sequence[str] = (),
) -> Package:
    """Return the package of a scenario's exact faults. Raises UserMistake for an invalid fault.

    `nemeses` carry them out, by default those of a system. The operations in `ending` follow the
    healing.
    """
    if set(scenario.nemesis) - {NO_NEMESIS}:
        raise UserMistake("nemesis and faults: a scenario has either random faults or exact ones")
    for number, entry in enumerate(scenario.faults):
        try:
            check_fault(entry, nodes, scenario.groups)
            check_trigger(entry, nodes)
        except UserMistake as mistake:
            raise UserMistake(f"faults[{number}]: {mistake}") from None
        if isinstance(entry.when, At) and entry.when.time_s >= scenario.time_limit_s:
            raise UserMistake(
                f"faults[{number}]: at {entry.when.time_s:g} s the run is over (time_limit_s is "
                f"{scenario.time_limit_s:g})"
            )
    return Package(
        name="exact",
        nemesis=Composed(nemeses or [make() for make in SYSTEM_CLASSES]),
        generator=None,
        final_generator=nemesis([{"f": f} for f in ("heal", "disarm", *ending)]),
        needs=frozenset().union(*map(needs_of_fault, scenario.faults)),
        # Others must serve while a node is down, so somebody has to ask them.
        outlasts=any(entry.f == EPISODE or entry.value.get(REJOIN) for entry in scenario.faults),
    )


def _are_timed_episodes(faults: Sequence[ExactFault]) -> bool:
    """Return whether all of `faults` must happen however late: an episode takes as long as it
    needs.
    """
    timed = all(isinstance(fault.when, At) for fault in faults)
    return timed and any(fault.f == EPISODE for fault in faults)


def make_test(
    scenario: Scenario,
    workload: Workload,
    faults: Package,
    *,
    nodes: tuple[str, ...],
    strikes: Mapping[str, Collection[str]],
    clocks: WallClocks,
    listed: Generatorish = None,
    before_faults: Sequence[Generatorish] = (),
    warms_up_before: bool = False,
    after_healing: Sequence[Generatorish] = (),
    ending: Generatorish = None,
    signals: RunSignals | None = None,
) -> Test:
    """Return the test of `scenario`: load and faults, healing, final operations, and `ending`.

    `strikes` has the operations of each nemesis that must fire. `clocks` takes part if a fault
    changes wall clocks. `listed` is a load that the scenario spells out. If it `warms_up_before`,
    `before_faults` includes `WARM_UP_NS`.
    """
    exact = exact_faults(scenario.faults) if scenario.faults else None
    limit_ns = round(scenario.time_limit_s * SECOND_NS)
    exact_faults_checker = ExactFaults(scenario.faults, must_strike=scenario.must_strike)
    named_faults = NamedFaults(strikes, only_counts=scenario.kind == FAULT_ROUND)
    # Even an empty opening would keep the first events from exact faults.
    opening: Generatorish = None
    faults_ns = limit_ns
    if scenario.drawn.kind and faults.outlasts and not scenario.faults:
        # A slow first answer must not use up a short seed.
        opening, before_faults = [*before_faults] or None, ()
        faults_ns -= WARM_UP_NS if warms_up_before else 0
    warm_up = [] if warms_up_before else [sleep(WARM_UP_NS)]
    return Test(
        name=scenario.name or scenario.workload,
        workload=scenario.workload,
        nodes=nodes,
        concurrency=scenario.concurrency,
        client=workload.client,
        nemesis=faults.nemesis,
        generator=arrange(
            workload,
            rate_hz=scenario.rate,
            time_limit_ns=faults_ns + (OVERTIME_NS if _are_timed_episodes(scenario.faults) else 0),
            faults=None if scenario.faults else [*before_faults, *warm_up, faults.generator],
            exact=exact if listed is None else any_of(listed, exact),
            outlasts=faults.outlasts,
            opening=opening,
            closing=faults.closing,
            healing=[{"f": "resume"}, faults.final_generator, {"f": "start"}, *after_healing],
            ending=ending,
            signals=signals,
            waiting_hz=scenario.drawn.waiting_rate,
        ),
        checkers=compose_checkers(
            [
                *workload.checkers,
                *([exact_faults_checker] if scenario.faults else ()),
                *([named_faults] if strikes else ()),
                *([EpisodeFacts(effect_of)] if faults.outlasts else ()),
                *([clocks] if "realtime" in faults.needs else ()),
            ],
            # Shrinking adds and drops these, which must not rename the checker of a user.
            reserved=(ExactFaults.name, NamedFaults.name, EpisodeFacts.name, clocks.name),
        ),
        options=workload.options,
        stimuli={**workload.stimuli, **scenario.stimuli},
        time_limit_ns=limit_ns,
        triggers=triggers_of(scenario.faults),
    )
