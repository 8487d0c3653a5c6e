"""Find the passing run that is most similar to a failing one, and the point where the two differ.

The candidates leave out one operation, one fault or the seeded bug. Of those that pass, the closest
has the longest common beginning of the trace: nothing before the first difference can explain the
failure.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import islice
from typing import NamedTuple

from reprise.cluster.trace import Event
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.commands.campaign.run.outcome import Finished
from reprise.harness.errors import RunFailed, RunStuck, UserMistake
from reprise.harness.records.shrunk import ClosestPassingRun
from reprise.harness.scenario import Scenario

SIBLINGS_MAX = 48


class Comparison(NamedTuple):
    """How many runs with one thing left out were judged, and the closest one that passed."""

    tried: int = 0
    closest: ClosestPassingRun | None = None
    run: Finished | None = None


def find_closest_passing_run(
    failing: Finished,
    siblings: Iterable[tuple[str, Scenario]],
    simulate: Callable[[Scenario], Finished],
    over: Callable[[], bool],
) -> Comparison:
    """Run `siblings`, each of which comes with what it leaves out of `failing`.

    `over()` ends the search once one has passed. `simulate` ends it in any case, with OutOfTime.
    """
    best: tuple[int, str, Finished] | None = None
    tried = passed = 0
    for left_out, scenario in islice(siblings, SIBLINGS_MAX):
        if over() and passed:
            break
        try:
            finished = simulate(scenario)
        except (RunFailed, RunStuck, UserMistake):
            continue
        except OutOfTime:
            break
        tried += 1
        if finished.results.valid is False:
            continue
        passed += 1
        same = _same(failing.trace, finished.trace)
        if best is None or same > best[0]:
            best = same, left_out, finished
    if best is None:
        return Comparison(tried)
    same, left_out, passing = best
    parting = [*failing.trace[same : same + 1], *passing.trace[same : same + 1]]
    closest = ClosestPassingRun(
        left_out=left_out,
        valid=passing.results.valid,
        same=same,
        parted_at_ns=min((event.at_ns for event in parting), default=-1),
        siblings=passed,
    )
    return Comparison(tried, closest, passing)


def _same(first: Sequence[Event], second: Sequence[Event]) -> int:
    """Return the number of equal events at the beginning."""
    pairs = enumerate(zip(first, second, strict=False))
    return next((position for position, (a, b) in pairs if a != b), min(len(first), len(second)))
