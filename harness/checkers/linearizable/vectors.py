"""Encodes operations on several registers as steps: the values that each must find, and those that
it leaves.

A *pair* is a register with one of its values, numbered densely over all keys; register r starts
with pair r. The state of a key has one pair for each of its registers. A transaction needs the
values that it reads, unless it wrote the register before, and it leaves the last value that it
writes to each register. One that reads two values of a register, or not what it wrote itself, needs
the impossible pair, which no register ever has.

Definite steps come first, crashed ones after them, both sorted by key and call. What a crashed
operation read is unknown, so it has a step only if it writes.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable.calls import (
    INFINITY,
    NIL,
    CallKind,
    Calls,
    Column,
    Flags,
)
from reprise.harness.checkers.linearizable.encoding import marks


class VectorSteps(NamedTuple):
    """The columns of the search: one line per key, definite step, step, need, write, or pair."""

    begin: Any
    """Key -> its first definite step (with one extra line at the end)."""
    crash_begin: Any
    """Key -> its first crashed step, counted over all steps (with one extra line)."""
    order_begin: Any
    """Key -> its first step if all steps of a key are counted together."""
    called: Any
    """Step -> position; the returns of crashed steps are `INFINITY`."""
    returned: Any
    need_begin: Any
    """Step -> its first need (with one extra line); `put_begin` likewise."""
    need: Any
    put_begin: Any
    put: Any
    register: Any
    """Pair -> its register."""
    mark: Any
    """Two random numbers for each step and each pair, for the hash of the taken steps and the
    state.
    """
    other_mark: Any
    pair_mark: Any
    other_pair_mark: Any


class EncodedVectors(msgspec.Struct, frozen=True, kw_only=True):
    """Steps, the row of each, and the number of keys, registers and pairs."""

    steps: VectorSteps
    rows: Column
    keys: int
    registers: int
    pairs: int


def register_accesses(calls: Calls) -> tuple[Column, Column, Column, Column]:
    """Return row, register, value, and whether it is written, of everything that the operations
    read and write, in order.
    """
    sizes = calls.sizes()
    threes = calls.kind == CallKind.TXN_MANY
    width = np.where(threes, 3, 2)
    row = np.repeat(np.arange(len(calls)), sizes // width)
    if not len(row):
        return row, row, row, row
    begin = calls.begin[:-1][row]
    first = np.concatenate([[0], np.cumsum(sizes // width)])[:-1][row]
    place = begin + (np.arange(len(row)) - first) * width[row]
    three = threes[row]
    puts = np.where(three, calls.items[place], calls.kind[row] == CallKind.WRITE_MANY)
    return row, calls.items[place + three], calls.items[place + three + 1], puts.astype(np.int64)


def independent_keys(calls: Calls) -> Column:
    """Return new keys: one for each set of registers that operations connect, directly or through
    others.

    Linearizability is local (Herlihy & Wing 1990), so these sets can be checked separately. An
    operation without registers stays with the first set of its key.
    """
    row, register, _, _ = register_accesses(calls)
    node, count = _numbered(calls.key[row], register)
    parent = list(range(count))

    def root_of(node: int) -> int:
        while parent[node] != node:
            parent[node] = parent[parent[node]]
            node = parent[node]
        return node

    same_row = row[1:] == row[:-1]
    for link in np.unique(node[:-1][same_row] * count + node[1:][same_row]).tolist():
        first, second = root_of(link // count), root_of(link % count)
        parent[max(first, second)] = min(first, second)
    roots = np.array([root_of(number) for number in parent], dtype=np.int64)
    new_key = np.full(len(calls), -1, dtype=np.int64)
    new_key[row] = roots[node] if len(node) else 0
    _, old = np.unique(calls.key, return_inverse=True)
    without_registers = new_key < 0
    of_key = np.full(int(old.max(initial=-1)) + 1, -1, dtype=np.int64)
    of_key[old[~without_registers]] = new_key[~without_registers]
    missing = of_key < 0
    of_key[missing] = len(parent) + np.flatnonzero(missing)
    new_key[without_registers] = of_key[old[without_registers]]
    _, dense = np.unique(new_key, return_inverse=True)
    return dense.astype(np.int64)


def encode(calls: Calls) -> EncodedVectors:
    """Encode all keys of `calls`, which must be numbered densely."""
    row, register, value, puts = register_accesses(calls)
    keys = calls.keys
    register_number, registers = _numbered(calls.key[row], register)
    pair, values = _numbered(register_number, value)
    first_pair = np.zeros(values, dtype=np.int64)
    first_pair[pair] = register_number
    pair = np.where(value == NIL, register_number, registers + 1 + pair)
    known = calls.returned < INFINITY
    needs, writes = _needs_and_writes(row, register_number, pair, puts == 1, registers)
    needs = needs[:, known[needs[0]]]
    changes = np.zeros(len(calls), dtype=np.bool_)
    changes[writes[0]] = True
    by_key = np.argsort(calls.key, kind="stable")
    definite = by_key[known[by_key]]
    crashed = by_key[(~known & changes)[by_key]]
    rows = np.concatenate([definite, crashed])
    lines = np.arange(keys + 1)
    begin = np.searchsorted(calls.key[definite], lines)
    crash_begin = np.searchsorted(calls.key[crashed], lines)
    step = np.full(len(calls), len(rows))
    step[rows] = np.arange(len(rows))
    need_begin, need = _by_step(step, needs, len(rows))
    put_begin, put = _by_step(step, writes, len(rows))
    count = registers + 1 + values
    return EncodedVectors(
        steps=VectorSteps(
            begin=begin,
            crash_begin=len(definite) + crash_begin,
            order_begin=begin + crash_begin,
            called=calls.called[rows],
            returned=calls.returned[rows],
            need_begin=need_begin,
            need=need,
            put_begin=put_begin,
            put=put,
            register=np.concatenate([np.arange(registers), [0], first_pair]),
            mark=marks(len(rows), 1),
            other_mark=marks(len(rows), 2),
            pair_mark=marks(count, 3),
            other_pair_mark=marks(count, 4),
        ),
        rows=rows,
        keys=keys,
        registers=registers,
        pairs=count,
    )


def _numbered(first: Column, second: Column) -> tuple[Column, int]:
    """Return a dense number for each pair of numbers, and how many there are."""
    code = first * (int(second.max(initial=0)) + 1) + second
    distinct, numbers = np.unique(code, return_inverse=True)
    return numbers.reshape(-1), len(distinct)


def _needs_and_writes(
    row: Column, place: Column, pair: Column, is_write: Flags, impossible: int
) -> tuple[Column, Column]:
    """Return the pairs that each row needs, and those that it leaves: each as two lines, rows and
    pairs.
    """
    order = np.lexsort((place, row))
    row, place, pair, is_write = row[order], place[order], pair[order], is_write[order]
    index = np.arange(len(row))
    fresh = np.ones(len(row), dtype=np.bool_)
    fresh[1:] = (row[1:] != row[:-1]) | (place[1:] != place[:-1])
    latest = np.maximum.accumulate(np.where(is_write, index, -1))
    before = np.concatenate([[-1], latest])[: len(row)]
    was_written = before >= np.maximum.accumulate(np.where(fresh, index, 0))
    matches_own_write = was_written & (pair[before] == pair)
    is_need = ~is_write & ~matches_own_write
    width = int(pair.max(initial=impossible)) + 1
    needed = np.unique((row * width + np.where(was_written, impossible, pair))[is_need])
    ends = np.ones(len(row), dtype=np.bool_)
    ends[:-1] = fresh[1:]
    group_begin = np.flatnonzero(fresh)
    last_writes = latest[ends]
    last_writes = last_writes[last_writes >= group_begin]
    return np.stack([needed // width, needed % width]), np.stack(
        [row[last_writes], pair[last_writes]]
    )


def _by_step(step: Column, pairs: Column, count: int) -> tuple[Column, Column]:
    """Return where the pairs of each step begin (with one extra line), and these pairs. Rows
    without a step are left out.
    """
    step_of_pair = step[pairs[0]]
    order = np.argsort(step_of_pair, kind="stable")
    step_of_pair, pair = step_of_pair[order], pairs[1][order]
    begin = np.searchsorted(step_of_pair, np.arange(count + 1))
    return begin, pair[: begin[-1]]
