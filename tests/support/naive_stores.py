"""Whether a correct store could have given the answers of a `LyingStore`, mostly by trying orders.

It sees the calls of the clients and what the store holds in the end, but not the lie. It shares no
code with the checkers. What it leaves unjudged is in "What each workload cannot see" of
docs/workloads.md.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from functools import cache
from math import inf

from cheating_store import Call, only_reads
from lying_store import LyingStore, keys_of

IMPOSSIBLE = object()


def could_be_correct(store: LyingStore, workload: str, promise: str, until_ns: float) -> bool:
    """The last write begins at `until_ns`; nothing reads it."""
    if not _serves(store, workload):
        return False
    calls = [
        # A call that begins at the time at which another returns comes after it.
        one._replace(called_ns=one.called_ns + 0.5)
        for one in store.calls
        if one.called_ns < until_ns and one.outcome != "fail"
    ]
    unknown = [one for one in calls if one.outcome == "info" and not _reads(one)]
    calls = sorted((one for one in calls if one.outcome == "ok"), key=lambda one: one.called_ns)
    final = [one for one in calls if _reads(one) and one.called_ns > store.ended_ns]
    last = {(one.node, one.method, repr(one.arguments)): one for one in final}
    fresh = [*last.values(), *store.held]
    calls += [*store.held, *(one._replace(returned_ns=inf) for one in unknown)]
    calls.sort(key=lambda one: one.called_ns)
    if workload == "append":
        return _lists(calls, fresh, promise)
    if workload == "jobs":
        return _all_done(calls, fresh, promise) and _stays_done(calls, final)
    if promise == "at-least-once":
        return _all_delivered(calls)
    if workload == "watch" and not _one_log(calls, store.held, promise):
        return False
    if workload == "set":  # one that is made of keys may lack some until the load ends
        early = [one for one in calls if one.method == "read" and one.called_ns < store.ended_ns]
        calls = [one for one in calls if one.result is not None or one not in early]
    objects = defaultdict(list)
    for one in calls:
        if one.method not in ("watch", "compact"):
            has_key = one.method in ("read", "write", "cas", "delete")
            objects[one.arguments[0] if has_key else ""].append(one)
    return all(_one_object(key, own, fresh, promise) for key, own in objects.items())


def _reads(call: Call) -> bool:
    return only_reads(call.method, call.arguments)


def _serves(store: LyingStore, workload: str) -> bool:
    """Whether the data can be read in the end, and what took writes still does."""
    if not store.takes_writes or any(one.outcome == "fail" for one in store.held):
        return False
    outcomes = defaultdict(list)
    for one in store.calls:
        if one.method in ("dequeue", "acquire"):
            if (one.method, one.outcome, one.result) != ("acquire", "ok", None):
                outcomes[one.node].append(one.outcome)
        elif one.method in ("write", "txn") and store.serves(one.node, reads=False):
            for key in keys_of(one.method, one.arguments, written=True):
                outcomes[key].append(one.outcome)
    stopped = {name for name, ends in outcomes.items() if "ok" in ends and ends[-1] == "fail"}
    if workload in ("queue", "lock"):
        serving = [node for node in store.nodes if store.serves(node, reads=False)]
        return not stopped or not all("ok" in outcomes[node] for node in serving)
    return not any(store.refuses_key(key) for key in stopped if not str(key).startswith("spare"))


def _one_object(key: str, calls: list[Call], fresh: list[Call], promise: str) -> bool:
    if key.startswith(("spare", "watched")):  # the nodes need not agree on the order
        changes = [one for one in calls if not _reads(one)]
        return all(_has_order([*changes, one]) for one in calls if one in fresh)
    if promise == "linearizable":
        return _has_order(calls)
    stale = [one for one in calls if _reads(one) and one not in fresh]
    if promise == "constant-total":
        return all(_was_written(one, calls) for one in calls if _reads(one))
    rest = [one for one in calls if one not in stale and one.result is not False]
    return all(_was_written(one, calls) for one in stale) and _has_order(rest)


def _was_written(read: Call, calls: list[Call]) -> bool:
    """Whether a read that may be stale shows only what was sent before it returned."""
    before = [one for one in calls if one.called_ns < read.returned_ns and one.result is not False]
    sent = [one.arguments for one in before if not _reads(one)]
    if read.method == "read":
        return read.result in (None, *(arguments[-1] for arguments in sent))
    if read.method == "elements":
        kept = [one for one in calls if _reads(one)][-1].result
        return Counter(read.result) <= Counter(element for (element,) in sent) & Counter(kept)
    return sum(read.result.values()) == 0 and all(
        abs(balance) <= sum(one[2] for one in sent if one[1 if balance > 0 else 0] == account)
        for account, balance in read.result.items()
    )


def _has_order(calls: list[Call]) -> bool:
    """Whether `calls` are linearizable."""

    @cache
    def goes_on(left: tuple[int, ...], state) -> bool:
        first_end_ns = min((calls[at].returned_ns for at in left), default=inf)
        return first_end_ns == inf or any(
            goes_on(tuple(other for other in left if other != at), after)
            for at in left
            if calls[at].called_ns <= first_end_ns
            and (after := _step(state, calls[at])) is not IMPOSSIBLE
        )

    return goes_on(tuple(range(len(calls))), None)


def _step(state, call: Call):
    """The state of one object after `call`; that of a new one is None."""
    result, items, fits = call.result, state or (), True
    match call.method, *call.arguments:
        case "read", _:
            fits = result == state
        case "write", _, value:
            state = value
        case "delete", _:
            state = None
        case "cas", _, old, new:
            fits = (result is not False) == (state == old)
            state = new if state == old else state
        case "add" | "increment", number:
            state = (*sorted([*items, number]),)
        case ("elements",):
            fits = sorted(result) == [*items]
        case ("count",):
            fits = result == sum(items)
        case "enqueue", element:
            state = (*items, element)
        case ("dequeue",):
            fits, state = result == next(iter(items), None), items[1:]
        case ("queued",):
            fits = result == items
        case _:
            fits, state = _step_of_numbers(Counter(dict(items)), call)
    return state if fits or call.outcome == "info" else IMPOSSIBLE


def _step_of_numbers(numbers: Counter, call: Call):
    """Whether a call of a bank or a lock fits, and the state after it. A lock may always refuse."""
    fits = True
    match call.method, *call.arguments:
        case "transfer", source, target, amount:
            numbers.update({source: -amount, target: amount})
        case ("balances",):
            fits = Counter(call.result) == numbers
        case ("acquire",) if call.result:
            fits, numbers["token"] = call.result > numbers["token"], call.result
        case "fenced_write", token, _ if call.result:
            fits, numbers["fence"] = token >= numbers["fence"], token
    return fits, frozenset(numbers.items())


def _all_delivered(calls: list[Call]) -> bool:
    puts = [one for one in calls if one.method == "enqueue"]
    takes = [one for one in calls if one.method == "dequeue"]
    got = {one.result for one in takes} - {None}
    missing = {one.arguments[0] for one in puts if one.outcome == "ok"} - got
    excused = sum(one.outcome == "info" for one in takes)
    return got <= {one.arguments[0] for one in puts} and len(missing) <= excused


def _all_done(calls: list[Call], fresh: list[Call], promise: str) -> bool:
    """Whether each answer has only submitted jobs, and the last ones have all that are due."""
    submits = [one for one in calls if one.method == "submit"]
    for read in filter(_reads, calls):
        sent = {one.arguments[0] for one in submits if one.called_ns < read.returned_ns}
        due = {one.arguments[0] for one in submits if one.returned_ns < read.called_ns}
        done = {*read.result}
        is_repeated = promise == "exactly-once" and len(done) < len(read.result)
        if is_repeated or not done <= sent or (read in fresh and not due <= done):
            return False
    return True


def _stays_done(calls: list[Call], final: list[Call]) -> bool:
    """Whether each node, once it has shown all jobs that were due, goes on showing these."""
    submits = [one for one in calls if one.method == "submit"]
    shown = defaultdict(set)
    for read in final:
        if not shown[read.node] <= {*read.result}:
            return False
        due = {one.arguments[0] for one in submits if one.returned_ns < read.called_ns}
        if due <= {*read.result}:
            shown[read.node] = due
    return True


def _one_log(calls: list[Call], held: list[Call], promise: str) -> bool:
    """Whether all revisions and events fit one log of the changes that clients made."""
    changes = [one for one in calls if one.method in ("write", "delete")]
    made = [(one, (*one.arguments, None)[:2]) for one in changes]
    watches = [one for one in calls if one.method == "watch" and isinstance(one.result, list)]
    acknowledged = [(one.result, *change) for one, change in made if one.result]
    others = {(*event,) for one in watches for event in one.result} - {*acknowledged}
    unknown = Counter(change for one, change in made if one.outcome == "info")
    log = sorted([*acknowledged, *others], key=lambda event: event[0])
    for one in watches:
        after = one.arguments[1]
        end = inf if one in held else max([after, *(event[0] for event in one.result)])
        if one.result != [[*event] for event in log if after < event[0] <= end]:
            return False
    asked_ns = [one.returned_ns for one in calls if one.method == "compact"]
    compacted_ns = max(asked_ns, default=0) if promise == "every-event" else inf
    for one in calls:
        if isinstance(one.result, dict):
            gone = [each for each in changes if 0 < (each.result or 0) <= one.result["compacted"]]
            if any(change.called_ns > min(one.returned_ns, compacted_ns) for change in gone):
                return False
    are_distinct = len({event[:2] for event in log}) == len(log)
    return are_distinct and Counter(event[1:] for event in others) <= unknown


def _lists(calls: list[Call], fresh: list[Call], promise: str) -> bool:
    """Whether the transactions can commit so that the lists become what they are in the end."""
    lists = {}
    for one in fresh:
        if any(lists.setdefault(key, seen) != seen for _, key, seen in one.result):
            return False
    for one in calls:  # of a list without an acknowledged append, only the load tells
        for f, key, seen in one.result or ():
            if f == "r" and seen and all(key != step[1] for each in fresh for step in each.result):
                lists[key] = max(lists.get(key, []), seen, key=len)
    kept = Counter((key, element) for key, elements in lists.items() for element in elements)
    committed = [one for one in calls if one.outcome == "ok" or kept.keys() & _appends(one)]
    if kept != Counter(pair for one in committed for pair in _appends(one) if pair[0] in lists):
        return False
    snapshots = [_snapshot(one, lists) for one in committed]
    return None not in snapshots and _all_commit(committed, snapshots, promise)


def _appends(call: Call) -> list[tuple[int, int]]:
    return [(key, element) for f, key, element in call.arguments[0] if f == "append"]


def _snapshot(call: Call, lists) -> set[tuple[int, int]] | None:
    """The lengths of lists that a transaction found before its own appends; None if none fit."""
    found, own = set(), defaultdict(list)
    for f, key, value in call.result or [("append", *pair) for pair in _appends(call)]:
        whole, seen = lists.get(key, []), value
        if f == "append":
            if key not in lists:
                continue
            own[key].append(value)
            seen = whole[: whole.index(value) + 1]
        length = len(seen) - len(own[key])
        if seen != whole[: len(seen)] or seen[length:] != own[key]:
            return None
        found.add((key, length))
    return found


def _all_commit(calls: list[Call], snapshots, promise: str) -> bool:
    """Commit one transaction after the other, each as soon as that spoils no other's snapshot."""
    waiting, lengths, past = dict(enumerate(snapshots)), Counter(), set()

    def is_there(snapshot) -> bool:
        return all(lengths[key] == length for key, length in snapshot)

    def may_commit(at: int) -> bool:
        if promise == "read-committed":
            return all(not length or (key, length) in past for key, length in waiting[at])
        replaced = {(key, lengths[key]) for key, _ in _appends(calls[at])}
        in_real_time = promise == "strict-serializable"
        return is_there(waiting[at]) and not any(
            replaced & waiting[other]
            or (in_real_time and calls[other].returned_ns < calls[at].called_ns)
            for other in waiting
            if other != at
        )

    while waiting:
        if promise == "snapshot-isolation":  # it may take its snapshot long before it commits
            waiting.update({at: set() for at in waiting if is_there(waiting[at])})
        if (at := next(filter(may_commit, waiting), None)) is None:
            return False
        del waiting[at]
        lengths.update(key for key, _ in _appends(calls[at]))
        past.update(lengths.items())
    return True
