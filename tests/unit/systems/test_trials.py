"""Which runs a shrinking in real time makes side by side, and what it concludes from them."""

from collections.abc import Callable

from msgspec.structs import replace

from reprise.commands.campaign.shrink.trials import PROOF_MIN, ShrinkTrials, Tally, is_proved
from reprise.harness.scenario import At, ExactFault, Scenario

KILLS = [ExactFault(f="kill", when=At(time_s=at_s)) for at_s in (1, 4, 7)]
ORIGINAL = Scenario(workload="set", system="redis", nodes=1, time_limit_s=9, faults=KILLS)
GUESS = replace(ORIGINAL, faults=KILLS[:1], time_limit_s=2, rate=5)
RUN_S = 45


def begun(trials: ShrinkTrials, left_s: float, jobs: int) -> list[Tally]:
    """The runs that begin at once."""
    return [tally for _ in range(jobs) if (tally := trials.begin(left_s))]


def tried(fails: Callable[[Scenario], bool], budget_s: float, jobs: int) -> ShrinkTrials:
    """The trials after rounds of runs that all take the same time."""
    trials = ShrinkTrials(ORIGINAL, [GUESS])
    while runs := begun(trials, budget_s, jobs):
        budget_s -= RUN_S
        for tally in runs:
            trials.end(tally, fails(tally.scenario), RUN_S)
    return trials


def test_the_first_guess_gets_a_whole_proof_at_once() -> None:
    """Further jobs stay free: their larger scenarios would be of no use once it is taken."""
    assert [trial.scenario for trial in begun(ShrinkTrials(ORIGINAL, [GUESS]), 120, 8)] == [
        GUESS
    ] * PROOF_MIN


def test_other_scenarios_get_one_run_each_until_one_fails() -> None:
    """Most of them pass."""
    assert len({*begun(ShrinkTrials(ORIGINAL, []), 120, 4)}) == 4


def test_runs_that_confirm_a_scenario_count_towards_its_proof() -> None:
    """Two rounds of three are enough."""
    result = tried(lambda scenario: bool(scenario.faults), 120, 3).result()

    assert (result.scenario, is_proved(result.failed, result.runs)) == (GUESS, True)


def test_a_proved_scenario_is_better_than_a_smaller_one_without_a_proof() -> None:
    """The smaller ones have failed in the last round."""
    trials = tried(lambda _scenario: True, 100, 8)

    assert any(candidate.failed for candidate in trials.undecided())
    assert trials.result().scenario == GUESS


def test_a_wrong_guess_is_followed_by_all_other_scenarios() -> None:
    """Only then is it known that nothing smaller fails."""
    assert not tried(lambda _scenario: False, 100, 2).is_exhausted()
    assert tried(lambda _scenario: False, 1000, 2).is_exhausted()


def test_a_run_that_passes_early_does_not_refuse_what_is_still_running() -> None:
    """One that fails may take much longer, and one that is cut off says nothing."""
    trials = ShrinkTrials(ORIGINAL, [GUESS])
    guess, *_ = begun(trials, 120, 3)

    trials.end(guess, alike=False, took_s=10)
    assert trials.is_waiting()
    trials.end(guess, alike=True, took_s=RUN_S)
    trials.end(guess, alike=None)

    assert (trials.result(), guess.failed, guess.runs) == (guess, 1, 2)
