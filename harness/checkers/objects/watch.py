"""Checks watches: a watcher gets the changes after a revision in order, none missing, repeated or
invented (the guarantees of etcd's watches).

Operations: ``write`` [key, value] and ``delete`` [key, None], each completed with its revision as a
third item (None: the delete found nothing). Every value is written once, and a revision has one
change. ``watch`` is completed with {"after": revision, "events": [[revision, key, value], ...]},
where the value of a delete is None. With "until" it must have all changes up to that revision;
"compacted" says that it was told to go on there.

Each watch names the revision at which it goes on, so one after a reconnect or a compaction is
judged like any other. A change is known if it was acknowledged or if any watcher got it.
"""

from bisect import bisect_right
from collections.abc import Iterator
from typing import Any

import msgspec

from harness.checkers.checker import Run, Verdict
from harness.checkers.evidence import concluded, finding
from harness.history.paired import Paired, paired, shown


class _Change(msgspec.Struct, frozen=True):
    """A change, and the first operation that tells of it."""

    revision: int
    key: Any
    value: Any
    witness: Paired

    def __str__(self) -> str:
        what = "the delete" if self.value is None else f"the write of {self.value!r}"
        return f"{what} at {self.key} (revision {self.revision})"


_Problem = tuple[str, str, list[Paired]]
"""An invariant, words, and the other operations that show it."""


class Watch:
    """Checks the events of watches; see the module."""

    name = "watch"

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``watch_events``, ``watches_wrong``."""
        operations = paired(run.history)
        watches = [one for one in operations if one.f == "watch" and one.ok]
        changes = _Changes([one for one in operations if one.f in ("write", "delete")])
        # All events are learned first: a later watch may show what an earlier one lacks.
        false = [[*changes.learn(watch)] for watch in watches]
        revisions = sorted(changes.known)
        evidence = []
        for watch, problems in zip(watches, false, strict=True):
            found = [*_disorder(watch), *problems, *_missing(watch, revisions, changes.known)]
            for invariant, what, others in found[:1]:
                evidence.append(finding(self.name, invariant, what, **shown(*others, watch)))
        events = sum(len(watch.result["events"]) for watch in watches)
        facts = {"watch_events": events, "watches_wrong": len(evidence)}
        return concluded(self.name, facts, evidence, idle="" if events else "no watch got an event")


class _Changes:
    """What clients tried to change, and the changes that are `known`, by revision."""

    def __init__(self, operations: list[Paired]) -> None:
        self.known: dict[int, _Change] = {}
        self._writes = {tuple(one.argument[:2]): one for one in operations if one.f == "write"}
        self._placed: dict[Any, _Change] = {}
        self._open_deletes: dict[Any, list[Paired]] = {}
        """Key -> deletes of unknown outcome that explain no event yet, the earliest first."""
        for one in operations:
            if one.ok and one.result[2] is not None:
                self._add(_Change(one.result[2], one.result[0], one.result[1], one))
            elif one.type == "info" and one.f == "delete":
                self._open_deletes.setdefault(one.argument[0], []).append(one)

    def learn(self, watch: Paired) -> Iterator[_Problem]:
        """Add the events of `watch`, and yield those that no client made."""
        for revision, key, value in watch.result["events"]:
            known = self.known.get(revision)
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
        self.known.setdefault(change.revision, change)
        if change.value is not None:
            self._placed[change.key, change.value] = change


def _disorder(watch: Paired) -> Iterator[_Problem]:
    """Yield the first event whose revision does not rise."""
    after = last = watch.result["after"]
    seen = set()
    for revision, _, _ in watch.result["events"]:
        if revision <= after:
            yield "event-repeated", f"a watch after revision {after} got revision {revision}", []
        elif revision in seen:
            yield "event-repeated", f"a watch got revision {revision} twice", []
        elif revision < last:
            yield "events-in-order", f"a watch got revision {revision} after revision {last}", []
        else:
            seen.add(last := revision)
            continue
        return


def _missing(watch: Paired, revisions: list[int], known: dict[int, _Change]) -> Iterator[_Problem]:
    """Yield the first known change that `watch` has passed without an event."""
    after, got = watch.result["after"], {event[0] for event in watch.result["events"]}
    end = max([watch.result.get("until", after), *got])
    due = revisions[bisect_right(revisions, after) : bisect_right(revisions, end)]
    if lacking := [revision for revision in due if revision not in got]:
        first = known[lacking[0]]
        since = "a compaction up to revision" if "compacted" in watch.result else "revision"
        what = f"a watch after {since} {after} missed {first}"
        what += f" and {len(lacking) - 1:,} more" if len(lacking) > 1 else ""
        later = min((revision for revision in got if revision > first.revision), default=0)
        what += f", and got revision {later}" if later else ", also long after the last fault"
        yield "event-missing", what, [first.witness]
