"""Searches for a witness: a serial order that respects real time and explains every read.

If a store is strictly serializable, such an order exists. A transaction is one operation on several
registers, so the linearizability search (`harness.checkers.linearizable.vector_search`) finds the
order, mostly without backtracking, as real time leaves few alternatives. The order found is
replayed here, so the result does not depend on the search being correct.

With a witness, all weaker models hold too, and its version order causes no cycle, so
`version_search` ends at its first order (unless reported version numbers contradict it). Without
one, weak models are checked one by one (`weak_registers`), and `version_guess` gives the first
version order.
"""

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable import calls as linearizable
from reprise.harness.checkers.linearizable.calls import CallKind, Calls
from reprise.harness.checkers.linearizable.search import SearchLimits
from reprise.harness.checkers.linearizable.vectors import independent_keys
from reprise.harness.checkers.transactions.history import (
    FAIL,
    INFO,
    OK,
    WRITE,
    Integers,
    Transactions,
)
from reprise.harness.checkers.transactions.rw_register import RegisterVersions
from reprise.harness.checkers.transactions.versions import NO_MICRO_OPERATION

_STEPS_EACH = 10
"""Search steps allowed for each transaction of the largest group; without backtracking it takes
one.
"""

_STEPS_MIN = 1_000
_REMEMBERED_MAX = 1 << 18


def witness(transactions: Transactions, versions: RegisterVersions) -> Integers | None:
    """Return a position for each transaction in a serial order, or None if none was found.

    Positions are comparable among transactions that share registers. Those outside the order
    (failed ones, and indeterminate ones without effect) come last. Return None for a large history
    that no compiled code can search, and if a process continues after an indeterminate transaction,
    as that transaction would have to precede the next one.
    """
    # Most histories need no witness.
    from reprise.harness.checkers.linearizable.compiled import PLAIN_ROWS_MAX, compile_now  # noqa: PLC0415
    from reprise.harness.checkers.linearizable.vector_search import search_vectors  # noqa: PLC0415

    if _continues_after_info(transactions):
        return None
    if len(transactions.process) > PLAIN_ROWS_MAX and not compile_now():
        return None
    rows, calls = _as_calls(transactions, versions)
    steps_max = _STEPS_MIN + _STEPS_EACH * int(np.bincount(calls.key).max(initial=0))
    budget = SearchLimits(steps_max=steps_max, remembered_max=_REMEMBERED_MAX)
    found = search_vectors(calls, budget, confirmed=False)
    if not bool((found.valid == 1).all()):
        return None
    places = np.full(len(transactions.process), len(transactions.process), np.int64)
    for order in found.orders:
        places[rows[order]] = np.arange(len(order))
    objects = np.zeros(len(places), np.int64)
    objects[rows] = calls.key
    return places if _is_valid_order(transactions, versions, places, objects) else None


def _continues_after_info(transactions: Transactions) -> bool:
    """Whether a process has transactions after an indeterminate one."""
    order = np.argsort(transactions.process, kind="stable")
    process, status = transactions.process[order], transactions.status[order]
    return bool(((process[1:] == process[:-1]) & (status[:-1] == INFO)).any())


def _as_calls(transactions: Transactions, versions: RegisterVersions) -> tuple[Integers, Calls]:
    """Return the rows of transactions that did not fail, and these as calls without
    unknown reads.
    """
    takes_part = transactions.status != FAIL
    rows = np.flatnonzero(takes_part)
    accesses = np.flatnonzero(takes_part[transactions.transaction] & (versions.version >= 0))
    version = versions.version[accesses]
    value = np.where(version < versions.keys, linearizable.NIL, version - versions.keys + 1)
    is_write = (transactions.f[accesses] == WRITE).astype(np.int64)
    number = np.cumsum(takes_part) - 1
    sizes = 3 * np.bincount(number[transactions.transaction[accesses]], minlength=len(rows))
    unused = np.zeros(len(rows), np.int64)
    crashed = transactions.status[rows] == INFO
    calls = Calls(
        called=transactions.called[rows],
        returned=np.where(crashed, linearizable.INFINITY, transactions.returned[rows]),
        key=unused,
        kind=np.full(len(rows), CallKind.TXN_MANY),
        value=unused,
        value_to=unused,
        begin=np.concatenate(([0], np.cumsum(sizes))),
        items=np.stack([is_write, transactions.key[accesses], value], axis=1).reshape(-1),
    )
    return rows, msgspec.structs.replace(calls, key=independent_keys(calls))


def _is_valid_order(
    transactions: Transactions, versions: RegisterVersions, places: Integers, objects: Integers
) -> bool:
    """Whether executing transactions by `places` explains all reads and respects real time per
    object.
    """
    count = len(transactions.process)
    placed = places < count
    if bool((~placed & (transactions.status == OK)).any()):
        return False
    rows = np.flatnonzero(placed)
    rows = rows[np.lexsort((places[rows], objects[rows]))]
    span = int(transactions.called.max(initial=0)) + 1
    offset = objects[rows] * span
    latest_call = np.maximum.accumulate(transactions.called[rows] + offset)
    if bool((np.minimum(transactions.returned[rows], span) + offset < latest_call).any()):
        return False
    row = transactions.transaction
    is_write = transactions.f == WRITE
    relevant = placed[row] & (is_write | (transactions.status[row] == OK)) & (versions.version >= 0)
    at = np.flatnonzero(relevant)
    at = at[np.lexsort((at, places[row[at]], transactions.key[at]))]
    key, version, is_write = transactions.key[at], versions.version[at], is_write[at]
    index = np.arange(len(at))
    writes = np.maximum.accumulate(np.where(is_write, index, NO_MICRO_OPERATION))
    latest = np.concatenate(([NO_MICRO_OPERATION], writes))[:-1]
    first = np.searchsorted(key, key)
    expected = np.where(latest >= first, version[latest], key)
    return bool((is_write | (version == expected)).all())
