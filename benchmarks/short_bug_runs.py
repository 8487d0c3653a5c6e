"""Find a short run for each seeded bug, which the gate replays in place of a search.

    python benchmarks/short_bug_runs.py > tests/power/short_bug_runs.toml

Run it after adding a bug, or when a change of the simulation has made
``tests/power/test_planted_catalogue.py`` slow. A bug without such a run is left to the long tier.
"""

import msgspec

from reprise.cluster.reference.bugs.bug import Bug
from reprise.cluster.reference.bugs.catalogue import CATALOGUE
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.search.reference.bug_score import scenario_of
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario

ATTEMPTS = ((1.0, 0), (1.0, 1), (1.0, 2), (2.0, 0), (2.0, 1), (2.0, 2), (3.0, 0))
"""Time limits and seeds, the cheapest first."""


def short_run_of(bug: Bug) -> Scenario | None:
    """Return the first attempt in which one of the right checkers catches `bug`."""
    for time_limit_s, seed in ATTEMPTS:
        usual = scenario_of(bug, bug.scenario, seed)
        scenario = msgspec.structs.replace(usual, time_limit_s=time_limit_s)
        try:
            checkers = simulate(scenario).results.checkers
        except UserMistake:  # the scenario has a fault after this time limit
            continue
        if any(name in checkers and checkers[name].valid is False for name in bug.caught_by):
            return scenario
    return None


def main() -> None:
    """Print the runs as TOML."""
    print("# Written by benchmarks/short_bug_runs.py.")
    for bug in CATALOGUE.values():
        if bug.scenario is None:
            continue
        if run := short_run_of(bug):
            print(f"{bug.id} = {{ seed = {run.seed}, time_limit_s = {run.time_limit_s} }}")
        else:
            print(f"# {bug.id} needs a longer run.")


if __name__ == "__main__":
    main()
