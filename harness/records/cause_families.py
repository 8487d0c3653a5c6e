"""For nightly runs of the reference cluster: recognise that failures with different signatures
(*causes*) in different seeds are one bug, so that it is reported once. Pure.

In one run, the first thing that went wrong on a replica is the cause. But which checker reports
first depends on the seed: a row that was not written shows at the next registration, at the next
restart or in the next snapshot. So a night compares its runs. It goes through the causes from the
most frequent one down, and makes each a consequence of an earlier one if the runs tie the two:

* both often begin at the same step, log entry or row; or
* the rarer one has shared a replica's chain of findings with the other, and never shows without it.

That two causes often show in one run is no tie, since two frequent bugs do that too.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import Final

from reprise.harness.checkers.signature import Cause
from reprise.harness.records.finding_summaries import FindingSummary

_CHANCE: Final = 0.1
"""The share of their runs in which unrelated bugs begin at one place: logs and rows are few."""
_RUNS_OF_A_SIGNATURE: Final = 500
"""So many runs tell well enough what a frequent signature is tied to."""


class SampledRuns:
    """The findings of enough `runs` to compare their causes: all that show a rare signature, and
    the first of those that show only frequent ones.
    """

    def __init__(self) -> None:
        self.runs: list[Sequence[FindingSummary]] = []
        self._counts: Counter[tuple[Cause, str, bool]] = Counter()

    def add(self, run: Sequence[FindingSummary]) -> None:
        """Take the findings of one more run."""
        signs = [(summary.signature, summary.follows, summary.is_accepted) for summary in run]
        if any(self._counts[sign] < _RUNS_OF_A_SIGNATURE for sign in signs):
            self.runs.append(run)
            self._counts.update(signs)


def consequences_by_cause(
    runs: Sequence[Sequence[FindingSummary]], known: Collection[Cause] = ()
) -> dict[Cause, list[Cause]]:
    """Return the causes that are left of `runs`, each with the signatures that follow from it.

    The causes that are `known` from earlier nights stay, and take the others first.
    """
    runs = [[summary for summary in run if not summary.is_accepted] for run in runs]
    by_signature = [{summary.signature: summary for summary in run} for run in runs]
    counts = Counter(summary.signature for run in runs for summary in run if not summary.follows)
    families: dict[Cause, list[Cause]] = {cause: [] for cause in known}
    for cause in (cause for cause, _ in counts.most_common() if cause not in known):
        own = [run for run in by_signature if cause in run]
        for head, consequences in families.items():
            if _is_tied(cause, [head, *consequences], own):
                consequences.append(cause)
                break
        else:
            families[cause] = []
    followers = dict.fromkeys(
        (summary.follows, summary.signature)
        for run in runs
        for summary in run
        if summary.signature not in counts and summary.signature not in families
    )
    for head, consequences in families.items():
        origins = {cause.stored for cause in (head, *consequences)}
        consequences.extend(
            dict.fromkeys(cause for origin, cause in followers if origin in origins)
        )
    return families


def _is_tied(
    cause: Cause, family: Sequence[Cause], runs: Sequence[Mapping[Cause, FindingSummary]]
) -> bool:
    """Return whether the `runs` that show `cause` tie it to the causes of `family`."""
    together = at_one_origin = in_one_chain = 0
    for run in runs:
        summary = run[cause]
        relatives = [run[other] for other in family if other in run and not run[other].is_latent]
        together += bool(relatives)
        at_one_origin += any(summary.places & relative.places for relative in relatives)
        in_one_chain += any(summary.origin == relative.origin for relative in relatives)
    is_beyond_chance = at_one_origin > max(1, _CHANCE * together)
    return is_beyond_chance or (in_one_chain > 0 and together == len(runs))
