"""How fast histories are judged whose truth is known: a million operations on registers, queues
and stacks with unknown outcomes, and searches that are hard.

Histories are made by giving every operation a moment at which it takes effect, so they are
linearizable; a spoiled one gets one read that is certainly stale, near its end. Times are CPU
seconds of one core, the best of a few runs after one warm-up.

    python benchmarks/linearizability.py [--small] [--json] [--only WORD]
"""

from __future__ import annotations

import argparse
import json
import sys
import time
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any

import numpy as np

from reprise.harness.checkers.linearizable.calls import INFINITY, NIL, CallKind, Calls, Column
from reprise.harness.checkers.linearizable.judge import LinearizabilityResult, judge

SEED = 7
RUNS = 3

MANY, BATCH = 1_000_000, 20_000
"""Short histories, and how many of them are judged at once, as keys of one set of columns."""

FLAWS = ("correct", "wrongly empty", "elements lost")
"""What further operations at the end of a history of a queue or stack show."""

SEEDS = 5
HARD = ((10_000, 10, 0.05, 0.05), (1000, 25, 0.0, 0.5), (1000, 50, 0.0, 2.0), (1000, 100, 0.0, 4.0))
"""Searches that can be hard: operations, clients, share of crashed ones, goal in seconds; each with
`SEEDS` seeds.
"""


def overlapping(
    rng: np.random.Generator, count: int, clients: int, crashed: float
) -> tuple[Column, Column, Column]:
    """Return calls, returns and which operations took effect, in the order of their effects.

    Operation i takes effect at moment i and belongs to client ``i % clients``, which calls the next
    one as soon as one returns: at every moment, all clients wait.
    """
    moment = np.arange(count, dtype=np.float64)
    returned = moment + rng.random(count) * clients
    begun = moment[:clients] - rng.random(clients) * clients
    called = np.concatenate([begun, returned[:-clients] + 1e-9])
    rank = np.empty(2 * count, dtype=np.int64)
    rank[np.argsort(np.concatenate([called, returned]), kind="stable")] = np.arange(2 * count)
    lost = rng.random(count) < crashed
    happened = ~lost | (rng.random(count) < 0.5)
    return rank[:count], np.where(lost, INFINITY, rank[count:]), happened


def latest(key: Column, changes: Column, value: Column) -> Column:
    """Return for each moment the value its key holds just before, when `changes` put `value`."""
    order = np.argsort(key, kind="stable")
    place = np.arange(len(key))
    first = np.ones(len(key), dtype=bool)
    first[1:] = np.diff(key[order]) != 0
    source = np.maximum.accumulate(np.where(changes[order] | first, place, 0))
    before = np.concatenate([[0], source[:-1]])
    source_rows = order[before]
    held = np.where(first | ~changes[source_rows], NIL, value[source_rows])
    found = np.empty(len(key), dtype=np.int64)
    found[order] = held
    return found


def columns(
    *,
    key: Column,
    called: Column,
    returned: Column,
    kind: Column,
    value: Column,
    value_to: Column,
) -> Calls:
    """Return the rows in order of their calls."""
    order = np.argsort(called)
    return Calls(
        called=called[order],
        returned=returned[order],
        key=key[order],
        kind=kind[order],
        value=value[order],
        value_to=value_to[order],
    )


def unique_writes(count: int, clients: int, keys: int, crashed: float, *, stale: bool) -> Calls:
    """A register history with unique values, half reads; with `stale`, one late read sees a value
    long overwritten.
    """
    rng = np.random.default_rng(SEED)
    called, returned, happened = overlapping(rng, count, clients, crashed)
    key = rng.integers(0, keys, count)
    writes = rng.random(count) < 0.5
    number = np.arange(1, count + 1)
    value = np.where(writes, number, latest(key, writes & happened, number))
    if stale:
        spoil(key, called, returned, writes, value)
    kind = np.where(writes, CallKind.WRITE, CallKind.READ)
    return columns(
        key=key,
        called=called,
        returned=returned,
        kind=kind,
        value=value,
        value_to=np.zeros(count, dtype=np.int64),
    )


def spoil(key: Column, called: Column, returned: Column, writes: Column, value: Column) -> None:
    """Let one of the last reads see a write that a later write had certainly replaced."""
    definite = returned < INFINITY
    for row in np.flatnonzero(~writes & definite)[::-1][len(key) // 200 :]:
        done = np.flatnonzero(writes & definite & (key == key[row]) & (returned < called[row]))
        older = done[returned[done] < called[done[-1]]] if len(done) else done
        if len(older):
            value[row] = value[older[-1]]
            return


def cas_register(
    count: int, clients: int, crashed: float, histories: int = 1, seed: int = SEED
) -> Calls:
    """Registers with five values: reads, writes and compare-and-sets that fit; each history is a
    key of its own.
    """
    rng = np.random.default_rng(seed)
    total = count * histories
    called, returned, happened = overlapping(rng, total, clients, crashed)
    key = np.arange(total) // count
    kind = rng.choice([CallKind.READ, CallKind.WRITE, CallKind.CAS], total)
    written = rng.integers(1, 6, total)
    held = latest(key, (kind != CallKind.READ) & happened, written)
    value = np.where(kind == CallKind.WRITE, written, held)
    return columns(
        key=key,
        called=called,
        returned=returned,
        kind=kind,
        value=value,
        value_to=np.where(kind == CallKind.CAS, written, NIL),
    )


def container(count: int, model: str, flaw: str) -> Calls:
    """A queue or stack with 10 clients and a tenth of the outcomes unknown, with one of `FLAWS`."""
    rng = np.random.default_rng(SEED)
    called, returned, happened = overlapping(rng, count, 10, 0.1)
    inserts = rng.random(count) < 0.5
    value = np.where(inserts, np.arange(1, count + 1), NIL)
    inside: deque[int] = deque()
    for row in np.flatnonzero(happened).tolist():
        if inserts[row]:
            inside.append(row + 1)
        elif inside:
            taken = inside.pop() if model == "stack" else inside.popleft()
            value[row] = taken if returned[row] < INFINITY else NIL
    ending: list[tuple[int, int]] = []
    if flaw == "wrongly empty":
        ending = [
            (CallKind.INSERT, count + 1),
            (CallKind.REMOVE, NIL),
            (CallKind.REMOVE, count + 1),
        ]
    elif flaw == "elements lost":
        unknown = int((~inserts & (returned == INFINITY)).sum())
        ending = [(CallKind.INSERT, count + 1 + number) for number in range(unknown + 1)]
        ending.append((CallKind.REMOVE, NIL))
    last_kinds, last_values = np.array(ending, dtype=np.int64).reshape(-1, 2).T
    last_calls = 2 * (count + np.arange(len(ending)))
    zeros = np.zeros(count + len(ending), dtype=np.int64)
    return columns(
        key=zeros,
        called=np.append(called, last_calls),
        returned=np.append(returned, last_calls + 1),
        kind=np.append(np.where(inserts, CallKind.INSERT, CallKind.REMOVE), last_kinds),
        value=np.append(value, last_values),
        value_to=zeros,
    )


def timed(calls: Calls, model: str) -> tuple[float, LinearizabilityResult]:
    """Return the best time of some runs, and the verdict."""
    found = judge(calls, model)
    best_s = float("inf")
    for _ in range(RUNS):
        began_s = time.process_time()
        found = judge(calls, model)
        best_s = min(best_s, time.process_time() - began_s)
    return best_s, found


def cases(scale: int) -> list[tuple[str, Callable[[], Calls], str, bool, float]]:
    """Return (name, history, model, truth, goal in seconds); `scale` divides the large sizes."""
    million = 1_000_000 // scale
    found: list[tuple[str, Callable[[], Calls], str, bool, float]] = []
    for clients, keys in ((5, 1), (100, 1), (5, 10_000), (100, 10_000)):
        name = f"unique writes, {million} operations, {clients} clients, {keys} keys"

        def made(clients: int = clients, keys: int = keys, *, stale: bool = False) -> Calls:
            return unique_writes(million, clients, keys, 0.01, stale=stale)

        def stale(made: Callable[..., Calls] = made) -> Calls:
            return made(stale=True)

        found.append((name, made, "register", True, 0.3))
        found.append((f"{name}, one stale read", stale, "register", False, 1.0))
    found.append(
        (
            f"key-value store, {million} operations, 10000 keys",
            lambda: unique_writes(million, 20, 10_000, 0.01, stale=False),
            "kv",
            True,
            0.3,
        )
    )
    for model in ("queue", "stack"):
        for flaw in FLAWS:
            name = f"{model}, {million // 10} operations, 10% unknown, {flaw}"
            history = partial(container, million // 10, model, flaw)
            found.append((name, history, model, flaw == "correct", 2.0))
    for count, clients, crashed, goal_s in HARD:
        for seed in range(SEEDS):
            name = f"cas-register, {count} operations, {clients} clients, {crashed:.0%} crashed"

            def hard(
                count: int = count,
                clients: int = clients,
                crashed: float = crashed,
                seed: int = seed,
            ) -> Calls:
                return cas_register(count, clients, crashed, seed=seed)

            found.append((f"{name}, seed {seed}", hard, "cas-register", True, goal_s))
    return found


def many_short(scale: int) -> dict[str, Any]:
    """Judge a million histories of 30 operations, in batches; the start of the compiled search is
    part of the time.
    """
    batches = MANY // BATCH // scale or 1
    spent_s = 0.0
    steps = 0
    valid = True
    for number in range(batches):
        calls = cas_register(30, 5, 0.02, BATCH, seed=SEED + number)
        began_s = time.process_time()
        found = judge(calls, "cas-register")
        spent_s += time.process_time() - began_s
        valid = valid and found.valid is True
        steps += found.steps
    return {
        "case": f"{batches * BATCH} histories of 30 operations, start-up included",
        "valid": valid,
        "right": valid,
        "by": "search",
        "window": 0,
        "s": round(spent_s, 4),
        "goal_s": batches * BATCH / 20_000,
        "steps": steps,
    }


def measure(scale: int, only: str = "") -> list[dict[str, Any]]:
    """Run every case that has `only` in its name; a wrong verdict is an error."""
    lines = [] if only else [many_short(scale)]
    for name, made, model, truth, goal_s in cases(scale):
        if only not in name:
            continue
        calls = made()
        best_s, found = timed(calls, model)
        lines.append(
            {
                "case": name,
                "valid": found.valid,
                "right": found.valid is truth,
                "by": found.by,
                "window": len(found.window),
                "s": round(best_s, 4),
                "goal_s": goal_s,
                "steps": found.steps,
            }
        )
    return lines


def main() -> None:
    """Measure, and print a table or one JSON object."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--small", action="store_true", help="a hundredth of the operations")
    parser.add_argument("--json", action="store_true")
    parser.add_argument("--only", default="", metavar="WORD", help="cases with this in their name")
    arguments = parser.parse_args()
    lines = measure(100 if arguments.small else 1, arguments.only)
    if arguments.json:
        print(json.dumps({"cases": lines}))
    else:
        for line in lines:
            mark = "" if line["s"] <= line["goal_s"] else "  SLOW"
            mark += "" if line["right"] else "  WRONG"
            print(
                f"{line['s']:9.4f} s  (goal {line['goal_s']:g} s)  {line['case']}: {line['valid']}"
                f" by {line['by']}, window {line['window']}, {line['steps']} steps{mark}"
            )
    if not all(line["right"] for line in lines):
        sys.exit(1)


if __name__ == "__main__":
    main()
