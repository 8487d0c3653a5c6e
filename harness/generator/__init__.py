"""Generators: which operations a run performs, and when. All names are exported here.

Start with `base`, which defines the interface. `combine`, `pace`, `schedule` and `threads` have the
combinators, with Jepsen's names; `context` is the argument of every generator, and `guard` checks
what a generator returns.
"""

from reprise.harness.generator.base import (
    NOTHING,
    PENDING,
    SECOND_NS,
    Answer,
    Generator,
    Generatorish,
    Item,
    LogLine,
    Sleep,
    generator,
    numbered,
)
from reprise.harness.generator.combine import (
    any_of,
    beside,
    concat,
    cycle,
    flip_flop,
    limit,
    mix,
    once,
    phases,
    repeat,
    synchronize,
    then,
    until_ok,
)
from reprise.harness.generator.context import Context, RandomSource, new_context
from reprise.harness.generator.guard import validate
from reprise.harness.generator.pace import delay, log, sleep, stagger, time_limit
from reprise.harness.generator.schedule import (
    TRIGGER_PREFIX,
    after,
    at,
    in_order,
    on_trigger,
    refused_without_leader,
)
from reprise.harness.generator.threads import (
    clients,
    each_thread,
    nemesis,
    on_threads,
    reserve,
)

__all__ = [
    "NOTHING",
    "PENDING",
    "SECOND_NS",
    "TRIGGER_PREFIX",
    "Answer",
    "Context",
    "Generator",
    "Generatorish",
    "Item",
    "LogLine",
    "RandomSource",
    "Sleep",
    "after",
    "any_of",
    "at",
    "beside",
    "clients",
    "concat",
    "cycle",
    "delay",
    "each_thread",
    "flip_flop",
    "generator",
    "in_order",
    "limit",
    "log",
    "mix",
    "nemesis",
    "new_context",
    "numbered",
    "on_threads",
    "on_trigger",
    "once",
    "phases",
    "refused_without_leader",
    "repeat",
    "reserve",
    "sleep",
    "stagger",
    "synchronize",
    "then",
    "time_limit",
    "until_ok",
    "validate",
]
