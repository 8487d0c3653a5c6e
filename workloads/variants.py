"""The *variants* of the built-in workloads on systems: which methods of a client each needs, and
how it runs with them. `workloads.on_systems` assembles the workload of a variant.
"""

from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import Any

import msgspec
from msgspec.structs import replace

from reprise.harness.checkers.checker import Checker
from reprise.harness.checkers.objects.fenced_lock import FencedLock
from reprise.harness.checkers.objects.seen_appends import SeenAppends
from reprise.harness.errors import UserMistake
from reprise.harness.generator import (
    Generatorish,
    each_thread,
)
from reprise.workloads import bank, watch
from reprise.workloads.client_calls import (
    carry_append,
    carry_bank,
    carry_counter,
    carry_lock,
    carry_queue,
    carry_register,
    carry_repeat,
    carry_set,
    carry_set_of_keys,
)
from reprise.workloads.drain import drain
from reprise.workloads.lock import load_with_old_tokens, load_without_writes
from reprise.workloads.old_tokens import LastOldToken
from reprise.workloads.system_client import Carry
from reprise.workloads.system_loads import (
    counter_load,
    set_load,
)
from reprise.workloads.system_promises import (
    PROMISES,
    isolation,
    one_of,
)
from reprise.workloads.user_operations import (
    with_argument_for_none,
)


class OnSystem(msgspec.Struct, frozen=True, kw_only=True):
    """How a workload runs on systems whose client has certain methods.

    `promise` is what it checks if the system does not say what it promises. `checker` returns the
    checker of a promise, and raises UserMistake for an unknown one; it takes the place of the
    workload's checkers (None: the workload keeps its own).

    `fixed` are options that take the place of drawn ones, `least` the smallest values to
    draw. `final` returns final operations that end within a time, in place of the workload's;
    otherwise those only read. `load` takes the place of the workload's load. With
    `writes_keys` the run ends with `workloads.stuck_keys`. One thread runs the `epilogue` after
    the final operations.
    """

    methods: tuple[str, ...]
    carry: Carry
    promise: str = ""
    checker: Callable[[str], Checker] | None = None
    stimuli: Mapping[str, int] = {}
    fixed: Mapping[str, Any] = {}
    least: Mapping[str, int] = {}
    may_fail: tuple[str, ...] = ()
    final: Callable[[int], Generatorish] | None = None
    load: Callable[[Mapping[str, Any]], Generatorish] | None = None
    writes_keys: bool = False
    epilogue: Generatorish = None
    reads: tuple[str, ...] = ()
    """The operations that a user's workload declares as reads."""


ANY_METHODS = OnSystem(methods=(), carry=with_argument_for_none)
"""How a user's workload runs: each operation is the method with its name."""

_REGISTER = OnSystem(
    methods=("read", "write", "cas"),
    carry=carry_register,
    **one_of(PROMISES["register"]),
    stimuli={"operations_judged": 1},
    may_fail=("cas",),
    least={"cas_percent": 10},
    writes_keys=True,
)

_SET = OnSystem(
    methods=("add", "elements"),
    carry=carry_set,
    **one_of(PROMISES["set"]),
    stimuli={"elements_stable": 1},
    load=set_load,
)


_LOCK = OnSystem(
    methods=("acquire", "release", "fenced_write"),
    carry=carry_lock,
    **one_of(PROMISES["lock"]),
    stimuli={"lock_grants": 2},
    fixed={"break_percent": 0},
    may_fail=("write", "release"),
    final=lambda _: each_thread({"f": "acquire"}),
    load=load_with_old_tokens,
    epilogue=LastOldToken(),
)

_WATCH = OnSystem(
    methods=("write", "delete", "watch", "compact"),
    carry=watch.carry,
    **one_of(PROMISES["watch"]),
    may_fail=("compact",),
)

ON_SYSTEMS: dict[str, tuple[OnSystem, ...]] = {
    "append": (
        OnSystem(
            methods=("txn",),
            carry=carry_append,
            promise="strict-serializable",
            checker=lambda promise: SeenAppends(isolation(promise)),
            stimuli={"isolation_transactions_judged": 1},
            writes_keys=True,
        ),
    ),
    "counter": (
        OnSystem(
            methods=("increment", "count"),
            carry=carry_counter,
            **one_of(PROMISES["counter"]),
            stimuli={"counter_reads": 1},
            load=counter_load,
        ),
    ),
    "queue": (
        OnSystem(
            methods=("enqueue", "dequeue"),
            carry=carry_queue,
            **one_of(PROMISES["queue"]),
            stimuli={"queue_delivered": 1},
            final=drain,
        ),
    ),
    "register": (
        _REGISTER,
        replace(_REGISTER, methods=("read", "write"), fixed={"cas_percent": 0}, least={}),
    ),
    "repeat": (
        OnSystem(
            methods=("add_once", "added_once"),
            carry=carry_repeat,
            **one_of(PROMISES["repeat"]),
            stimuli={"repeats_tested": 1},
            may_fail=("repeat",),
        ),
    ),
    "set": (
        _SET,
        replace(
            _SET,
            methods=("read", "write"),
            carry=carry_set_of_keys,
            fixed={"read_percent": 0},
        ),
    ),
    "bank": (
        OnSystem(
            methods=("transfer", "balances"),
            carry=carry_bank,
            **one_of(PROMISES["bank"]),
            load=partial(bank.load, first_only_pays=True),
            stimuli={"bank_reads": 1, "bank_transfers": 1},
        ),
    ),
    "lock": (
        _LOCK,
        replace(
            _LOCK,
            methods=("acquire", "release"),
            load=load_without_writes,
            epilogue=None,
            **one_of({"fencing-tokens": FencedLock}),
        ),
    ),
    "watch": (
        _WATCH,
        *(
            replace(
                _WATCH,
                methods=tuple(method for method in _WATCH.methods if method not in lacking),
                fixed={f"{method}_percent": 0 for method in lacking},
            )
            for lacking in (["compact"], ["delete"], ["compact", "delete"])
        ),
    ),
    "jobs": (replace(ANY_METHODS, methods=("submit", "effects"), **one_of(PROMISES["jobs"])),),
}
"""Workload -> its variants, the best first."""


def variant_for(workload: str, methods: Collection[str]) -> OnSystem:
    """Return how `workload` runs with a client that has `methods`. Raises UserMistake with the
    methods that are missing.
    """
    if workload not in ON_SYSTEMS:
        raise UserMistake(
            f"the workload {workload!r} runs on the reference cluster only; on other systems run: "
            f"{', '.join(ON_SYSTEMS)}"
        )
    for variant in ON_SYSTEMS[workload]:
        if all(method in methods for method in variant.methods):
            return variant
    lacking = [
        ", ".join(method for method in variant.methods if method not in methods)
        for variant in reversed(ON_SYSTEMS[workload])
        # One that only adds optional methods is no other way.
        if not any({*other.methods} < {*variant.methods} for other in ON_SYSTEMS[workload])
    ]
    missing = " or ".join(dict.fromkeys(lacking))
    can = [name for name in ON_SYSTEMS if can_run(name, methods)]
    raise UserMistake(
        f"the workload {workload!r} needs more methods of the client: {missing}; "
        f"the client supports: {', '.join(can) or 'none'}"
    )


def can_run(workload: str, methods: Collection[str]) -> bool:
    """Return whether a client with `methods` supports `workload`."""
    return any({*variant.methods} <= {*methods} for variant in ON_SYSTEMS.get(workload, ()))
