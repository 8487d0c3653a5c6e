"""Bank accounts: transfers keep the total amount, and no balance is ever negative.

Operations: ``transfer`` {from, to, amount}; ``read``, completed with {account: balance} of all
accounts in one transaction. At the end, with all faults healed, every process reads twice. Source:
Jepsen's ``bank``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any

import msgspec

from reprise.cluster.worlds.tape import Stream
from reprise.harness.generator import Generator, RandomSource, each_thread
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Percent
from reprise.workloads.operation_mix import Mix, NextOperation, NumbersUsed

AMOUNT_MAX = 5
"""Largest amount of a transfer."""


OPTIONS: dict[str, Any] = {
    "accounts": Annotated[int, msgspec.Meta(ge=2, le=64)],
    "read_percent": Percent,
    "insists": bool,
}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {
        "accounts": (2, 3, 5, 8)[draw.below(4)],
        "read_percent": (30, 50)[draw.below(2)],
        "insists": draw.below(2) == 1,
        **options,
    }


def account_names(options: Mapping[str, Any]) -> list[str]:
    """Return ``a0``, ``a1`` ..."""
    return [f"a{number}" for number in range(options["accounts"])]


def load(options: Mapping[str, Any], *, first_only_pays: bool = False) -> Generator:
    """Return reads and transfers.

    If the `first_only_pays`, its balance only falls. Otherwise all stay near their start, where a
    few transfers of unknown outcome explain even the loss of everything.
    """
    accounts = account_names(options)
    unknown = dict.fromkeys(accounts)

    def make(random: RandomSource, _: int) -> NextOperation:
        if random.below(100) < options["read_percent"]:
            return NextOperation("read", unknown)
        source = random.below(len(accounts))
        target = (source + 1 + random.below(len(accounts) - 1)) % len(accounts)
        if first_only_pays and target == 0:
            source, target = target, source
        amount = 1 + random.below(AMOUNT_MAX)
        return NextOperation(
            "transfer", {"from": accounts[source], "to": accounts[target], "amount": amount}
        )

    return Mix(make, NumbersUsed())


def operations(options: Mapping[str, Any]) -> Workload:
    """Return the workload without client and checkers.

    Options: `accounts` (how many), `read_percent`, `insists`; the other operations are transfers.
    """
    unknown = dict.fromkeys(account_names(options))
    return Workload(
        name="bank",
        generator=load(options),
        final_generator=each_thread([{"f": "read", "value": unknown}] * 2),
        options=options,
    )
