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
        call._replace(called_ns=call.called_ns + 0.5)
        for call in store.calls
        if call.called_ns < until_ns and call.outcome != "fail"
    ]
    unknown = [call for call in calls if call.outcome == "info" and not _reads(call)]
    calls = sorted(
        (call for call in calls if call.outcome == "ok"), key=lambda call: call.called_ns
    )
    final = [call for call in calls if _reads(call) and call.called_ns > store.ended_ns]
    last = {(call.node, call.method, repr(call.arguments)): call for call in final}
    fresh = [*last.values(), *store.held]
    calls += [*store.held, *(call._replace(returned_ns=inf) for call in unknown)]
    calls.sort(key=lambda call: call.called_ns)
    if workload == "append":
        return _lists(calls, fresh, promise)
    if workload == "jobs":
        return _all_done(calls, fresh, promise) and _stays_done(calls, final)
    if workload == "repeat":
        return _each_once(calls, [*fresh, *_before_last_repeats(calls, final, store.ended_ns)])
    if promise == "at-least-once":
        return _all_delivered(calls)
    if workload == "watch" and not _one_log(calls, store.held, promise):
        return False
    if workload == "set":  # one that is made of keys may lack some until the load ends
        early = [
            call for call in calls if call.method == "read" and call.called_ns < store.ended_ns
        ]
        calls = [call for call in calls if call.result is not None or call not in early]
    objects = defaultdict(list)
    for call in calls:
        if call.method not in ("watch", "compact"):
            has_key = call.method in ("read", "write", "cas", "delete")
            objects[call.arguments[0] if has_key else ""].append(call)
    return all(_one_object(key, own, fresh, promise) for key, own in objects.items())


def _reads(call: Call) -> bool:
    return only_reads(call.method, call.arguments)


def _serves(store: LyingStore, workload: str) -> bool:
    """Whether the data can be read in the end, and what took writes still does."""
    if not store.takes_writes or any(call.outcome == "fail" for call in store.held):
        return False
    outcomes = defaultdict(list)
    for call in store.calls:
        if call.method in ("dequeue", "acquire"):
            if (call.method, call.outcome, call.result) != ("acquire", "ok", None):
                outcomes[call.node].append(call.outcome)
        elif call.method in ("write", "txn") and store.serves(call.node, reads=False):
            for key in keys_of(call.method, call.arguments, written=True):
                outcomes[key].append(call.outcome)
    stopped = {name for name, ends in outcomes.items() if "ok" in ends and ends[-1] == "fail"}
    if workload in ("queue", "lock"):
        serving = [node for node in store.nodes if store.serves(node, reads=False)]
        return not stopped or not all("ok" in outcomes[node] for node in serving)
    return not any(store.refuses_key(key) for key in stopped if not str(key).startswith("spare"))


def _one_object(key: str, calls: list[Call], fresh: list[Call], promise: str) -> bool:
    if key.startswith(("spare", "watched")):  # the nodes need not agree on the order
        changes = [call for call in calls if not _reads(call)]
        return all(_has_order([*changes, call]) for call in calls if call in fresh)
    if promise == "linearizable":
        return _has_order(calls)
    stale = [call for call in calls if _reads(call) and call not in fresh]
    if promise == "constant-total":
        return all(_was_written(call, calls) for call in calls if _reads(call))
    rest = [call for call in calls if call not in stale and call.result is not False]
    return all(_was_written(call, calls) for call in stale) and _has_order(rest)


def _was_written(read: Call, calls: list[Call]) -> bool:
    """Whether a read that may be stale shows only what was sent before it returned."""
    before = [
        call for call in calls if call.called_ns < read.returned_ns and call.result is not False
    ]
    sent = [call.arguments for call in before if not _reads(call)]
    if read.method == "read":
        return read.result in (None, *(arguments[-1] for arguments in sent))
    if read.method == "elements":
        kept = [call for call in calls if _reads(call)][-1].result
        return Counter(read.result) <= Counter(element for (element,) in sent) & Counter(kept)
    return sum(read.result.values()) == 0 and all(
        abs(balance)
        <= sum(transfer[2] for transfer in sent if transfer[1 if balance > 0 else 0] == account)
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
    puts = [call for call in calls if call.method == "enqueue"]
    takes = [call for call in calls if call.method == "dequeue"]
    got = {take.result for take in takes} - {None}
    missing = {put.arguments[0] for put in puts if put.outcome == "ok"} - got
    excused = sum(take.outcome == "info" for take in takes)
    return got <= {put.arguments[0] for put in puts} and len(missing) <= excused


def _all_done(calls: list[Call], fresh: list[Call], promise: str) -> bool:
    """Whether each answer has only submitted jobs, and the last ones have all that are due."""
    submits = [call for call in calls if call.method == "submit"]
    for read in filter(_reads, calls):
        sent = {submit.arguments[0] for submit in submits if submit.called_ns < read.returned_ns}
        due = {submit.arguments[0] for submit in submits if submit.returned_ns < read.called_ns}
        done = {*read.result}
        is_repeated = promise == "exactly-once" and len(done) < len(read.result)
        if is_repeated or not done <= sent or (read in fresh and not due <= done):
            return False
    return True


def _before_last_repeats(calls: list[Call], final: list[Call], ended_ns: int) -> list[Call]:
    """The last read at each node before requests are sent again in the end."""
    again = [call for call in calls if call.method == "add_once" and call.called_ns > ended_ns]
    until_ns = again[0].called_ns if again else inf
    return [*{read.node: read for read in final if read.called_ns < until_ns}.values()]


def _each_once(calls: list[Call], fresh: list[Call]) -> bool:
    """Whether each request has one answer while it is the newest of its session, and each read
    has it at most once; the last reads, if it was answered.
    """
    sent = [call for call in calls if call.method == "add_once"]
    answered = [
        call
        for call in sent
        if call.outcome == "ok"
        and not any(
            other.arguments[0] == call.arguments[0]
            and other.arguments[1] > call.arguments[1]
            and other.called_ns < call.returned_ns
            for other in sent
        )
    ]
    for read in filter(_reads, calls):
        may = {call.arguments[2] for call in sent if call.called_ns < read.returned_ns}
        due = {call.arguments[2] for call in answered if call.returned_ns < read.called_ns}
        if not Counter(due if read in fresh else ()) <= Counter(read.result) <= Counter(may):
            return False
    answers = {(call.arguments[2], call.result) for call in answered}
    return len(answers) == len(dict(answers))


def _stays_done(calls: list[Call], final: list[Call]) -> bool:
    """Whether each node, once it has shown all jobs that were due, goes on showing these."""
    submits = [call for call in calls if call.method == "submit"]
    shown = defaultdict(set)
    for read in final:
        if not shown[read.node] <= {*read.result}:
            return False
        due = {submit.arguments[0] for submit in submits if submit.returned_ns < read.called_ns}
        if due <= {*read.result}:
            shown[read.node] = due
    return True


def _one_log(calls: list[Call], held: list[Call], promise: str) -> bool:
    """Whether all revisions and events fit one log of the changes that clients made."""
    changes = [call for call in calls if call.method in ("write", "delete")]
    made = [(change, (*change.arguments, None)[:2]) for change in changes]
    watches = [call for call in calls if call.method == "watch" and isinstance(call.result, list)]
    acknowledged = [(call.result, *change) for call, change in made if call.result]
    others = {(*event,) for watch in watches for event in watch.result} - {*acknowledged}
    unknown = Counter(change for call, change in made if call.outcome == "info")
    log = sorted([*acknowledged, *others], key=lambda event: event[0])
    for watch in watches:
        after = watch.arguments[1]
        end = inf if watch in held else max([after, *(event[0] for event in watch.result)])
        if watch.result != [[*event] for event in log if after < event[0] <= end]:
            return False
    asked_ns = [call.returned_ns for call in calls if call.method == "compact"]
    compacted_ns = max(asked_ns, default=0) if promise == "every-event" else inf
    for call in calls:
        if isinstance(call.result, dict):
            gone = [each for each in changes if 0 < (each.result or 0) <= call.result["compacted"]]
            if any(change.called_ns > min(call.returned_ns, compacted_ns) for change in gone):
                return False
    are_distinct = len({event[:2] for event in log}) == len(log)
    return are_distinct and Counter(event[1:] for event in others) <= unknown


def _lists(calls: list[Call], fresh: list[Call], promise: str) -> bool:
    """Whether the transactions can commit so that the lists become what they are in the end."""
    lists = {}
    for read in fresh:
        if any(lists.setdefault(key, seen) != seen for _, key, seen in read.result):
            return False
    for call in calls:  # of a list without an acknowledged append, only the load tells
        for f, key, seen in call.result or ():
            if f == "r" and seen and all(key != step[1] for each in fresh for step in each.result):
                lists[key] = max(lists.get(key, []), seen, key=len)
    kept = Counter((key, element) for key, elements in lists.items() for element in elements)
    committed = [call for call in calls if call.outcome == "ok" or kept.keys() & _appends(call)]
    if kept != Counter(
        pair for transaction in committed for pair in _appends(transaction) if pair[0] in lists
    ):
        return False
    snapshots = [_snapshot(transaction, lists) for transaction in committed]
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
