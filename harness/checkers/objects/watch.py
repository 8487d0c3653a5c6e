"""Checks watches: a watcher gets the changes after a revision in order, none missing, repeated or
invented (the guarantees of etcd's watches).

Operations: ``write`` [key, value] and ``delete`` [key, None], each completed with its revision as a
third item (None: the delete found nothing). Every value is written once. The revisions of a key
rise; different keys may share one, as in a transaction.

``watch`` is completed with {"after": revision, "events": [[revision, key, value], ...]},
where the value of a delete is None. With "until" it must have all changes up to that revision;
"compacted" says that it was told to go on there.

Each watch names the revision at which it goes on, so one after a reconnect or a compaction is
judged like any other. A change is known if it was acknowledged or if any watcher got it.
"""

from bisect import bisect_right
from collections.abc import Iterator
from operator import attrgetter
from typing import Any, Literal

import msgspec

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding
from reprise.harness.checkers.objects.compactions import acknowledged_changes, false_compactions
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.paired import Paired, paired, shown


class _Change(msgspec.Struct, frozen=True):
    """A change, and the first operation that tells of it."""

    revision: int
    key: Any
    value: Any
    witness: Paired

    def __str__(self) -> str:
        what = "the delete" if self.value is None else f"the write of {self.value!r}"
        return f"{what} at {self.key} (revision {self.revision})"


_REVISION = attrgetter("revision")

_Problem = tuple[str, str, list[Paired]]
"""An invariant, a message, and the other operations that show it."""


class Watch:
    """Checks the events of watches; see the module."""

    name = "watch"
    traits = Traits(
        judges_part=True,
        after_restore="begins anew",
        ticks=(
            Tick(
                "watchers got every change once and in order",
                "{watch_events:event}",
                counter="watch_events",
            ),
        ),
    )

    def __init__(
        self, *, compactions: Literal["asked", "any"] | None = None, by_key: bool = True
    ) -> None:
        """`compactions` are those that the system may make; None believes all that it reports.
        Without `by_key` a revision stands for the first change that has it, and others are ignored.
        """
        self._compactions, self._by_key = compactions, by_key

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``watch_events``, ``watches_wrong``."""
        operations = paired(run.history)
        watches = [operation for operation in operations if operation.f == "watch" and operation.ok]
        changes = _Changes(operations, by_key=self._by_key)
        # All events are learned first: a later watch may show what an earlier one lacks.
        false = [[*changes.learn(watch)] for watch in watches]
        known = sorted(changes.known.values(), key=_REVISION)
        evidence = []
        for watch, problems in zip(watches, false, strict=True):
            found = [*_disorder(watch, changes), *problems, *_missing(watch, known, changes)]
            for invariant, what, others in found[:1]:
                evidence.append(finding(self.name, invariant, what, **shown(*others, watch)))
        if self._compactions:
            by_itself = self._compactions == "any"
            for what, named in false_compactions(run.history, operations, by_itself=by_itself):
                evidence.append(finding(self.name, "compaction-invented", what, **shown(*named)))
        events = sum(len(watch.result["events"]) for watch in watches)
        facts = {"watch_events": events, "watches_wrong": len(evidence)}
        if self._by_key:  # these come first, because they explain what the watches got
            evidence[:0] = [
                finding(self.name, invariant, what, **shown(*named))
                for invariant, what, named in _not_rising(acknowledged_changes(operations))
            ]
        return concluded(self.name, facts, evidence, idle="" if events else "no watch got an event")


class _Changes:
    """What clients tried to change, and the changes that are `known`, by their `place`."""

    def __init__(self, operations: list[Paired], *, by_key: bool) -> None:
        self._by_key = by_key
        self.known: dict[tuple[int, Any], _Change] = {}
        self._writes = {
            tuple(operation.argument[:2]): operation
            for operation in operations
            if operation.f == "write"
        }
        self._placed: dict[Any, _Change] = {}
        self._open_deletes: dict[Any, list[Paired]] = {}
        """Key -> deletes of unknown outcome that explain no event yet, the earliest first."""
        for change in acknowledged_changes(operations):
            self._add(_change_of(change))
        for operation in operations:
            if operation.type == "info" and operation.f == "delete":
                self._open_deletes.setdefault(operation.argument[0], []).append(operation)

    def place(self, revision: int, key: Any) -> tuple[int, Any]:
        """Return what no two changes have in common."""
        return revision, key if self._by_key else None

    def learn(self, watch: Paired) -> Iterator[_Problem]:
        """Add the events of `watch`, and yield those that no client made."""
        for revision, key, value in watch.result["events"]:
            known = self.known.get(self.place(revision, key))
            if known is not None and (known.key, known.value) == (key, value):
                continue
            event = _Change(revision, key, value, watch)
            if earlier := self._placed.get((key, value)):
                yield (
                    "event-repeated",
                    f"a watch got {event}, but that is {earlier}",
                    [earlier.witness],
                )
            elif known is not None:
                yield "event-invented", f"a watch got {event} in place of {known}", [known.witness]
            elif self._explains(event):
                self._add(event)
            else:
                refused = [self._writes[key, value]] if (key, value) in self._writes else []
                yield "event-invented", f"a watch got {event}, which no client made", refused

    def _explains(self, event: _Change) -> bool:
        """Return whether an operation of unknown outcome can be `event`; a delete is used up."""
        if event.value is None:
            waiting = self._open_deletes.get(event.key)
            return bool(waiting and waiting.pop(0))
        write = self._writes.get((event.key, event.value))
        return write is not None and write.possible and write.called < event.witness.returned

    def _add(self, change: _Change) -> None:
        self.known.setdefault(self.place(change.revision, change.key), change)
        if change.value is not None:
            self._placed[change.key, change.value] = change


def _change_of(acknowledged: Paired) -> _Change:
    key, value, revision = acknowledged.result
    return _Change(revision, key, value, acknowledged)


def _not_rising(acknowledged: list[Paired]) -> Iterator[_Problem]:
    """Yield changes of one key that have one revision, or revisions against the order of time."""
    previous: dict[Any, _Change] = {}
    begun_last: dict[Any, _Change] = {}
    for change in sorted(map(_change_of, acknowledged), key=_REVISION):
        before, latest = previous.get(change.key), begun_last.setdefault(change.key, change)
        if before and before.revision == change.revision:
            what = f"one key has a revision twice: {before} and {change}"
            yield "revisions-rise", what, [before.witness, change.witness]
        elif change.witness.returned < latest.witness.called:
            what = f"the revision went back: {latest} came after {change}"
            yield "revisions-rise", what, [change.witness, latest.witness]
        previous[change.key] = change
        begun_last[change.key] = max(latest, change, key=attrgetter("witness.called"))


def _disorder(watch: Paired, changes: _Changes) -> Iterator[_Problem]:
    """Yield the first event that comes again, or whose revision falls."""
    after = last = watch.result["after"]
    seen = set()
    for revision, key, _ in watch.result["events"]:
        if revision <= after:
            yield "event-repeated", f"a watch after revision {after} got revision {revision}", []
        elif changes.place(revision, key) in seen:
            yield "event-repeated", f"a watch got revision {revision} twice", []
        elif revision < last:
            yield "events-in-order", f"a watch got revision {revision} after revision {last}", []
        else:
            seen.add(changes.place(revision, key))
            last = revision
            continue
        return


def _missing(watch: Paired, known: list[_Change], changes: _Changes) -> Iterator[_Problem]:
    """Yield the first change that `watch` has passed without an event; `known` is in order."""
    after, got = watch.result["after"], {event[0] for event in watch.result["events"]}
    end = max([watch.result.get("until", after), *got])
    due = known[bisect_right(known, after, key=_REVISION) : bisect_right(known, end, key=_REVISION)]
    places = {changes.place(revision, key) for revision, key, _ in watch.result["events"]}
    if lacking := [
        change for change in due if changes.place(change.revision, change.key) not in places
    ]:
        first = lacking[0]
        is_compacted = watch.result.get("compacted") == after
        since = "a compaction up to revision" if is_compacted else "revision"
        what = f"a watch after {since} {after} missed {first}"
        what += f" and {len(lacking) - 1:,} more" if len(lacking) > 1 else ""
        later = min((revision for revision in got if revision >= first.revision), default=0)
        what += f", and got revision {later}" if later else ", also long after the last fault"
        yield "event-missing", what, [first.witness]
