"""The generator for the test commands of Antithesis, scripts in a container's image that serve as
the workload: which of them a run has, and when each may begin. Pure.

The rules are those of Antithesis, where the prefix of a command's name gives its kind. A run has
one *template* (a folder of commands), one of its first commands, either a singleton or the other
*drivers*, which make the load, and one last command, which may destroy what it checks.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec

from reprise.cluster.systems.compose.antithesis import (
    ANYTIME,
    DRIVERS,
    EVENTUALLY,
    FIRST,
    LAST,
    PARALLEL,
    SERIAL,
    SINGLETON,
    UNDER_FAULTS,
)
from reprise.cluster.systems.compose.deployment import Templates
from reprise.cluster.worlds.tape import Stream
from reprise.harness.errors import UserMistake
from reprise.harness.generator import (
    PENDING,
    SECOND_NS,
    Answer,
    Context,
    Generator,
    any_of,
    mix,
    on_threads,
    phases,
    repeat,
    stagger,
)
from reprise.harness.generator.base import Wrapper
from reprise.harness.history.operation import Operation
from reprise.workloads.exact import exact_load

DRIVER_INTERVAL_NS: Final = SECOND_NS // 10
ANYTIME_INTERVAL_NS: Final = SECOND_NS // 2
"""The least mean times between two starts, whatever the rate: each command is a new process."""


def named(names: Iterable[str], *kinds: str) -> list[str]:
    """Return the commands of these kinds."""
    return sorted(name for name in names if name.startswith(kinds))


def choose(draw: Stream, templates: Templates, given: Mapping[str, Any]) -> dict[str, str]:
    """Return the choices of a run, ``""`` for none; those `given` stay. Raises UserMistake."""

    def pick(option: str, choices: Sequence[str]) -> str:
        choices = choices or [""]
        chosen: str = given.get(option, choices[draw.below(len(choices))])
        if chosen not in choices:
            allowed = ", ".join(map(repr, dict.fromkeys(choices)))
            raise UserMistake(f"option {option}: {chosen!r} is not allowed; allowed: {allowed}")
        return chosen

    wanted = {given.get(option) for option in ("first", "singleton", "last")} - {None, ""}
    fitting = [name for name in templates if "template" in given or wanted <= {*templates[name]}]
    template = pick("template", sorted(fitting or templates))
    names = templates.get(template, {})
    singletons = [name if name.startswith(SINGLETON) else "" for name in named(names, *DRIVERS)]
    return {
        "template": template,
        "first": pick("first", named(names, FIRST)),
        "singleton": pick("singleton", singletons),
        "last": pick("last", named(names, *LAST)),
    }


def drawn_load(names: Sequence[str], singleton: str, threads: int) -> Generator:
    """Return the commands under faults: drivers on so many `threads`, others on the next one."""

    def again_and_again(interval_ns: int, *kinds: str) -> Generator:
        return stagger(interval_ns, mix(*(repeat({"f": name}) for name in named(names, *kinds))))

    drivers = again_and_again(DRIVER_INTERVAL_NS, PARALLEL, SERIAL)
    checks = again_and_again(ANYTIME_INTERVAL_NS, ANYTIME)
    if singleton:  # the load lasts until it has ended
        drivers = phases({"f": singleton}, None)
    return _side_by_side(drivers, checks, threads)


def listed_load(names: Sequence[str], steps: Sequence[Any], threads: int) -> Generator:
    """Return the commands that a scenario lists, under the same rules. Raises UserMistake.

    So shrinking finds no failure that only a forbidden order has. First and last commands stay.
    """
    drivers, checks = [], []
    for step in msgspec.to_builtins(steps):
        if step["f"] not in names:
            raise UserMistake(f"options.exact_operations: the template has no {step['f']}")
        if step["f"].startswith(DRIVERS):
            drivers.append({**step, "client": step.get("client", 0) % threads})
        elif step["f"].startswith(ANYTIME):
            checks.append({**step, "client": threads})
    return _side_by_side(
        exact_load(drivers, threads, last=False),
        exact_load(checks, threads + 1, last=False),
        threads,
    )


def last_command(names: Sequence[str], chosen: str, begun: Mapping[str, bool]) -> str:
    """Return the last command, or ``""``. `begun` says of each command that began whether it always
    ended by itself; after a driver that did not, nothing can be counted exactly.
    """
    drivers = named(begun, *(DRIVERS if named(names, *DRIVERS) else UNDER_FAULTS))
    if not drivers:
        return ""
    if chosen.startswith(EVENTUALLY) or all(begun[name] for name in drivers):
        return chosen
    return next(iter(named(names, EVENTUALLY)), "")


def _side_by_side(drivers: Generator, checks: Generator, threads: int) -> Generator:
    return any_of(on_threads(range(threads), _InTurn(drivers)), on_threads([threads], checks))


class _InTurn(Wrapper, frozen=True, gc=False):
    """Lets only parallel drivers overlap. `is_shared`: the newest was one."""

    inner: Generator
    is_shared: bool = True

    def operation(self, context: Context) -> Answer:
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, left = answer
        shares = isinstance(item, Operation) and item.f.startswith(PARALLEL)
        if context.free == context.all or (shares and self.is_shared):
            return item, _InTurn(left, shares)
        return PENDING
