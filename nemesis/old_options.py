"""The options in which stored scenarios may have what is now `harness.scenario.Drawn`."""

from typing import Annotated, Final

import msgspec
from msgspec.structs import replace

from reprise.harness.generator import SECOND_NS
from reprise.harness.scenario import SECONDS_MAX, Count, Scenario
from reprise.nemesis.episodes.program_schedule import possible_openings
from reprise.nemesis.episodes.schedule import Scope

OLD_OPTIONS: Final = {
    "episodes_end_s": Annotated[float, msgspec.Meta(gt=0, le=SECONDS_MAX)],
    "episodes_writes_max": Count,
    "episodes_turn": Count,
}

_CLUSTER_TURNS: Final = (
    ("leader_cut_off", "clean_restarts", "state_transfer"),
    ("failing_disk", *["elections"] * 3),
    ("all_maintenance", "leader_frozen", "bare_majorities"),
    ("wrong_clocks", "crash_at_step", "crashes_in_recovery"),
    ("partial_partition", "member_replaced", "idle_clients", "late_messages"),
    ("interrupted_failovers",),
    ("elections",) * 3,
)
_SINGLE_TURNS: Final = (
    ("all_maintenance", "clean_restarts", "crashes_in_recovery"),
    ("wrong_clocks", "failing_disk", "crash_at_step"),
)
"""The first episodes of each turn. With a limit of writes, each of them was a turn of its own."""


def with_old_options(scope: Scope, scenario: Scenario) -> Scope:
    """Return `scope` with what the options of `scenario` say about episodes."""
    options = scenario.options
    scope = replace(
        scope,
        end_ns=round(options.get("episodes_end_s", 0) * SECOND_NS) or scope.end_ns,
        writes_max=options.get("episodes_writes_max", scope.writes_max),
    )
    if (turn := options.get("episodes_turn")) is None:
        return scope
    turns: list[tuple[str, ...]] = [*(_CLUSTER_TURNS if scope.fails_over else _SINGLE_TURNS)]
    possible = possible_openings(scope)
    if scope.writes_max:
        turns = [(name,) for names in turns for name in dict.fromkeys(names) if name in possible]
    first = tuple(name for names in turns[turn : turn + 1] for name in names if name in possible)
    limit_ns = round(scenario.time_limit_s * SECOND_NS) if len(first) > 1 else 0
    return replace(scope, first=first, random_end_ns=limit_ns)
