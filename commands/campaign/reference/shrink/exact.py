"""Shrink a failing run to the smallest scenario that still fails for the same cause, and prove it
by replays.

The run is written down exactly (`recorded_schedule`), reduced as long as it fails alike
(`minimiser`, `candidates`), given an end (`closing`), tried with other seeds (`seed_count`),
repeated up to `REPLAYS` times, and compared with the closest passing run. An interrupted job
continues at the next call.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from itertools import takewhile
from typing import Any

import msgspec

from reprise.commands.campaign.reference.code_locations import with_code_locations
from reprise.commands.campaign.reference.recorded_run import recorded_plan, schedule_of
from reprise.commands.campaign.reference.shrink.candidates import Candidates, fails_alike, needs_bug
from reprise.commands.campaign.reference.shrink.closing import closed
from reprise.commands.campaign.reference.shrink.known_answers import KnownResults, code_version
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.replay import failure_of
from reprise.commands.campaign.shrink.closest_passing_run import find_closest_passing_run
from reprise.commands.campaign.shrink.descent import CannotShrink, how_it_ends
from reprise.commands.campaign.shrink.first_guesses import Clue, clue_of, guesses
from reprise.commands.campaign.shrink.minimiser import minimise
from reprise.commands.campaign.shrink.passes import singles_left_out, with_seeds
from reprise.commands.campaign.shrink.recorded_schedule import RecordedSchedule, scenario_of
from reprise.commands.campaign.shrink.result_folder import ShrunkFolder, summary_of
from reprise.commands.campaign.shrink.seed_count import (
    Measurement,
    measure_rate,
    other_seeds,
    seeds_summary,
)
from reprise.commands.campaign.shrink.wording import size_phrase
from reprise.harness.records.failure_cause import Cause
from reprise.harness.records.shrunk import Shrunk
from reprise.harness.scenario import Known, Scenario, load_scenario
from reprise.harness.store import RunFolder
from reprise.reports.fault_counts import fault_count

REPLAYS = 100
"""How often the result is run again, if the budget allows."""

FIRST_SEEDS = 32
"""How many seeds are tried for the exact schedule before giving up. A run on real nodes has no seed
of its own in simulation.
"""

PROOF_SHARE = 0.3
"""Fraction of the budget that is kept for other seeds, replays and the closest passing run."""

REPLAY_SHARE = 0.1
"""Fraction of the budget that the other seeds leave for the latter two."""


def shrink(
    run: RunFolder,
    known: Known,
    *,
    budget_s: float,
    jobs: int,
    progress: Callable[[int, str], None],
    signature: str = "",
) -> dict[str, Any]:
    """Shrink `run` for at most `budget_s` seconds, write the result to its folder ``shrunk`` and
    return the summary.

    `progress(tried, words)` is called after every run; `failure_of` explains `signature`. Raises
    CannotShrink, NotARunFolder, ScenarioError, HistoryDamaged.
    """
    began_s = time.monotonic()
    cause = failure_of(run, "shrink", CannotShrink, signature)
    plan = recorded_plan(run, load_scenario(run.read_scenario(), known))
    history = run.read_history().operations
    schedule = schedule_of(plan, history)
    clue = clue_of(cause, run.read_results(), history)
    folder = ShrunkFolder(run, cause)
    answers = KnownResults(folder.answers, f"{cause} {scenario_of(schedule)} {code_version()}")
    size, seeded = schedule.size, needs_bug(scenario_of(schedule))

    def over(share: float) -> bool:
        return time.monotonic() - began_s >= share * budget_s

    candidates = Candidates(
        cause,
        answers,
        jobs=jobs,
        bugs_own=seeded,
        over=lambda: over(1 - PROOF_SHARE),
        progress=lambda tried: progress(tried, size_phrase(failing[-1].size if failing else size)),
    )
    failing: list[RecordedSchedule] = []
    reduce = partial(_reduce, schedule, clue, candidates, failing.append, plan.scenario.world)
    with closing(answers), closing(candidates):
        ended = how_it_ends(reduce, failing)
    schedule = closed([schedule, *failing], cause, seeded=seeded)
    finished = simulate(scenario_of(schedule))
    interrupted = ended == "interrupted"
    measurement = _try_other_seeds(
        finished.scenario,
        cause,
        over=lambda: interrupted or over(1 - REPLAY_SHARE),
        progress=partial(progress, candidates.tried),
    )
    interrupted |= measurement.is_interrupted
    replays, identical = _replays(finished, lambda: interrupted or over(1.0))
    compared = find_closest_passing_run(
        finished, _siblings(schedule), simulate, lambda: interrupted or over(1.0)
    )
    shrunk = Shrunk(
        run=str(run.path),
        cause=cause,
        before=(fault_count(run.read_results()), *size[1:]),
        after=(fault_count(finished.results), *schedule.size[1:]),
        complete=ended == "complete",
        tried=len(answers.known),
        wall_s=round(time.monotonic() - began_s, 1),
        replays=replays,
        identical=identical,
        sibling=compared.closest,
        siblings_tried=compared.tried,
    )
    folder.write(with_code_locations(finished), shrunk, compared.run, measurement.others)
    seeds = seeds_summary(finished.scenario, measurement.others)
    return {**summary_of(shrunk, folder), **seeds, "interrupted": interrupted}


def _reduce(
    schedule: RecordedSchedule,
    clue: Clue,
    candidates: Candidates,
    on_failing: Callable[[RecordedSchedule], None],
    world: str,
) -> None:
    """Reduce `schedule`; call `on_failing` with every schedule that fails alike. Raises
    CannotShrink if there is none. `world` is that of the recorded run.
    """
    failing = candidates.first(with_seeds(schedule, FIRST_SEEDS))
    if failing is None and world != "sim":
        raise CannotShrink(
            f"the run does not fail alike in any of {FIRST_SEEDS} simulated seeds: "
            "its failure needs real nodes or their timing; "
            "repeat it with reprise run --scenario and its scenario.toml"
        )
    if failing is None:
        raise CannotShrink(
            "with its schedule written down, "
            f"the run does not fail alike under any of {FIRST_SEEDS} seeds: "
            "its failure depends on the timing of single messages; "
            "reprise replay shows it again"
        )
    on_failing(failing)
    if guess := candidates.first(guesses(failing, clue)):
        on_failing(failing := guess)
    minimise(failing, candidates.first, on_failing)


def _siblings(schedule: RecordedSchedule) -> Iterator[tuple[str, Scenario]]:
    """Yield the scenario without its seeded bug, and without each fault and operation."""
    if bug := schedule.scenario.bug:
        yield f"the seeded bug {bug}", msgspec.structs.replace(scenario_of(schedule), bug="")
    for left_out, other in singles_left_out(schedule):
        yield left_out, scenario_of(other)


def _try_other_seeds(
    scenario: Scenario, cause: Cause, over: Callable[[], bool], progress: Callable[[str], None]
) -> Measurement:
    """Measure how often `scenario` fails for `cause` with other seeds, until the time is `over`."""
    seeds = takewhile(lambda _: not over(), other_seeds(scenario))
    failures = (fails_alike(msgspec.structs.replace(scenario, seed=seed), cause) for seed in seeds)
    return measure_rate(scenario, failures, progress)


def _replays(finished: Finished, over: Callable[[], bool]) -> tuple[int, int]:
    """Repeat the run `finished` up to `REPLAYS` times, at least once; return the number of runs and
    of identical ones.
    """
    fingerprint = finished.results.fingerprint
    done = identical = 0
    while done < REPLAYS and not (done and over()):
        identical += simulate(finished.scenario).results.fingerprint == fingerprint
        done += 1
    return done, identical
