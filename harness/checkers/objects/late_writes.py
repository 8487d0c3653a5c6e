"""Rules for runs in which a backup was restored: they find a write from before the restore that is
missing at first, and takes effect later.

A linearizability checker finds that by itself, in the history that `harness.history.restored`
prepares. These rules are for models without real time, and for amounts, which no read names.
`LATE_WRITES` has one for each workload.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any, Final, NamedTuple

from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.objects.bank import balances_of
from reprise.harness.checkers.objects.further_rules import Rule
from reprise.harness.checkers.objects.transfer_subsets import has_subset
from reprise.harness.checkers.run.read_back import end_of_faults
from reprise.harness.checkers.run.restores import restores_in
from reprise.harness.history.paired import NEVER, Paired, paired, shown
from reprise.harness.history.restored import were_acknowledged
from reprise.harness.history.values import frozen


class _Timeline(NamedTuple):
    """The operations of a run, as one restore divides them."""

    old: list[Paired]
    """Acknowledged before the restore."""
    new: list[Paired]
    """Invoked after it, and acknowledged. No later restore has taken them back."""
    unknown: list[Paired]
    """All others that may take effect, such as one that was held while the restore lasted."""
    node_of: Callable[[Paired], str]
    healed: int
    """The position in the history from which no read may be stale."""


_Late = Iterator[tuple[str, Sequence[Paired]]]
"""What has happened, and the operations that show it."""


def _rule(find: Callable[[_Timeline], _Late]) -> Rule:
    def rule(name: str, run: Run) -> Iterator[dict[str, Any]]:
        for restore in restores_in(run.trace):
            acknowledged = were_acknowledged(run.history)
            old = [call for call in acknowledged if call.returned_ns <= restore.began_ns]
            new = [call for call in acknowledged if call.called_ns > restore.at_ns and call.ok]
            known = {call.called for call in (*old, *new)}
            others = (call for call in paired(run.history) if call.called not in known)
            unknown = [call for call in others if call.possible]
            healed = NEVER if run.is_cut_off else end_of_faults(run.history)
            timeline = _Timeline(
                old, new, unknown, lambda read: run.history[read.returned].node, healed
            )
            for what, operations in find(timeline):
                yield finding(name, "write-after-restore", what, **shown(*operations))

    return rule


def _late_elements(timeline: _Timeline) -> _Late:
    """An old element does not appear once each node has shown a new one without it."""
    old = {frozen(call.argument): call for call in timeline.old if call.f == "add"}
    new = {frozen(call.argument) for call in timeline.new if call.f == "add"}
    reads = [call for call in timeline.new if call.f == "read"]
    nodes = {*map(timeline.node_of, reads)}
    first: dict[str, Paired] = {}
    seen: set[Any] = set()
    for read in reads:
        elements = {*map(frozen, read.result or ())}
        if len(first) == len(nodes) and all(call.returned < read.called for call in first.values()):
            for element in sorted((elements - seen) & old.keys(), key=lambda key: old[key].called):
                what = f"element {old[element].argument!r} was added before the restore, "
                what += "and appeared only after elements that were added since"
                yield what, (old[element], first[timeline.node_of(read)], read)
        seen |= elements
        if not elements.isdisjoint(new):
            first.setdefault(timeline.node_of(read), read)


def _late_appends(timeline: _Timeline) -> _Late:
    """No list has an old element behind a new one."""
    old, new = (
        {
            (key, element): call
            for call in calls
            if call.f == "txn"
            for f, key, element in call.argument
            if f == "append"
        }
        for calls in (timeline.old, timeline.new)
    )
    for read in timeline.new:
        for f, key, elements in read.result if read.f == "txn" else ():
            if f == "r":
                yield from _old_behind_new([(key, item) for item in elements or ()], old, new, read)


def _late_events(timeline: _Timeline) -> _Late:
    """No watch gets an old write behind a new one."""
    old, new = (
        {tuple(call.argument[:2]): call for call in calls if call.f == "write"}
        for calls in (timeline.old, timeline.new)
    )
    for watch in timeline.new:
        if watch.f == "watch":
            writes = [(key, value) for _, key, value in watch.result["events"]]
            yield from _old_behind_new(writes, old, new, watch)


def _old_behind_new(
    writes: Sequence[tuple[Any, Any]],
    old: Mapping[Any, Paired],
    new: Mapping[Any, Paired],
    read: Paired,
) -> _Late:
    newer = None
    for key, value in writes:
        if newer and (key, value) in old:
            what = f"{value!r} was written to key {key} before the restore, "
            what += "but stands behind a value that was written since"
            yield what, (old[key, value], newer, read)
            return
        newer = new.get((key, value), newer)


def _late_increments(timeline: _Timeline) -> _Late:
    """From one read to the next, a counter grows only by increments that are not old."""
    adds = [call for call in (*timeline.new, *timeline.unknown) if call.f == "add"]
    reads = [call for call in timeline.new if call.f == "read"]
    # Reads that overlap have no order.
    in_order = reads[:1]
    for read in reads:
        if in_order[-1].returned < read.called:
            in_order.append(read)
    for before, read in pairwise(in_order):
        rest, sums = read.result - before.result, 1
        between = [
            add for add in adds if before.called < add.returned and add.called < read.returned
        ]
        for add in between:
            if before.returned < add.called and add.returned < read.called:
                rest -= add.argument
            else:
                sums |= sums << add.argument  # bit n is set if some of them add up to n
        if rest > 0 and not sums >> rest & 1:
            what = f"the counter grew from {before.result:,} to {read.result:,}, "
            yield what + "which the increments since the restore do not explain", (before, read)


def _late_transfers(timeline: _Timeline) -> _Late:
    """The last balances follow from those that the restore has left.

    Reads may be stale. So these are known only once each node has shown them both without and with
    some new transfers.
    """
    transfers = [call for call in timeline.new if call.f == "transfer"]
    reads = [call for call in timeline.new if call.f == "read"]
    first_reads: dict[tuple[str, frozenset[Any]], Paired] = {}
    restored: dict[str, frozenset[Any]] = {}
    for read in reads:
        node, rest = timeline.node_of(read), _without(transfers, read)
        first = first_reads.setdefault((node, rest), read)
        if first.result != read.result:
            restored.setdefault(node, rest)
    last = {timeline.node_of(read): read for read in reads}
    if restored.keys() != last.keys() or len({*restored.values()}) != 1:
        return
    unknown = [
        (call.argument["from"], call.argument["to"], call.argument["amount"])
        for call in timeline.unknown
        if call.f == "transfer"
    ]
    # The balances that were shown may already have had some of them.
    unknown += [(target, source, amount) for source, target, amount in unknown]
    for node, read in last.items():
        changes = Counter(dict(_without(transfers, read)))
        changes.subtract(dict(restored[node]))
        is_quiet = all(transfer.returned < read.called for transfer in transfers)
        if is_quiet and read.called >= timeline.healed and has_subset(unknown, changes) is False:
            what = f"in the end {node} has balances that do not follow from those after the restore"
            yield f"{what} and the transfers since", (first_reads[node, restored[node]], read)


def _without(transfers: Sequence[Paired], read: Paired) -> frozenset[tuple[str, int]]:
    """Return the balances of `read` without the `transfers` that were acknowledged before it."""
    balances: defaultdict[str, int] = defaultdict(int, balances_of(read.result))
    for transfer in transfers:
        if transfer.returned < read.called:
            balances[transfer.argument["from"]] += transfer.argument["amount"]
            balances[transfer.argument["to"]] -= transfer.argument["amount"]
    return frozenset((account, balance) for account, balance in balances.items() if balance)


LATE_WRITES: Final[Mapping[str, Rule]] = {
    "append": _rule(_late_appends),
    "bank": _rule(_late_transfers),
    "counter": _rule(_late_increments),
    "set": _rule(_late_elements),
    "watch": _rule(_late_events),
}
"""By workload."""
