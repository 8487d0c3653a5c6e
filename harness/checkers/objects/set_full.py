"""Checks a set that only grows: is every added element in all later reads (Jepsen's set-full)?

Operations: ``add`` x, ``read`` -> list. An element is *known* from the time at which its add ended
ok or a read first contained it. The last read (by invocation) that contains an element and the last
one that lacks it decide its state:

* *stable*: contained, and no later read lacks it;
* *lost*: known, then missing from a read, and not contained in any later one;
* *never read*: neither.

Further anomalies: a stable element that some read lacked although it was known is *stale*, which is
a violation if the set is `linearizable`. An element that occurs twice in one read is *duplicated*.
One that was read before its add was invoked, or although its add failed, is *unexpected*.

Latencies are as in Jepsen: from the time at which an element was known to the invocation of the
last read that lacked it (stable elements) or contained it (lost elements).

Reads are compared as whole sets, in C; elements already decided by a later read cost nothing.
"""

from collections import Counter
from typing import Any

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding
from reprise.harness.checkers.run.stats import quantiles
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.paired import NEVER, Paired, describe_failure, paired, shown
from reprise.harness.history.values import frozen, frozen_all, thawed

_NEVER_ACKNOWLEDGED = "read and then lost, never acknowledged"


class _Element:
    """The state of one element; `present` and `absent` are the last reads with and without it."""

    __slots__ = (
        "absent",
        "add",
        "failed",
        "is_acknowledged",
        "known",
        "known_ns",
        "present",
        "refused",
    )

    def __init__(self, add: Paired) -> None:
        self.add = add
        self.refused = not add.possible
        self.failed = None if add.possible else add
        self.is_acknowledged = False
        self.known = NEVER
        self.known_ns = -1
        self.present: Paired | None = None
        self.absent: Paired | None = None

    def add_again(self, add: Paired) -> None:
        """Record another add of the same element; failed adds are ignored."""
        if self.refused and add.possible:
            self.add, self.refused = add, False

    def know(self, operation: Paired) -> None:
        """Mark the element as known from the return of `operation` on."""
        if operation.returned < self.known:
            self.known, self.known_ns = operation.returned, operation.returned_ns

    @property
    def stable(self) -> bool:
        """Whether the last read that can show it contains the element."""
        return self.present is not None and (
            self.absent is None or self.present.called > self.absent.called
        )

    @property
    def missed(self) -> bool:
        """Whether a read that was invoked when the element was known lacks it."""
        return self.absent is not None and self.absent.called > self.known

    def latency_ns(self, last: Paired | None) -> int:
        """Return the time from when the element was known to the invocation of `last`."""
        return 0 if last is None else max(0, last.called_ns - self.known_ns)


class _Elements:
    """The state of all elements after all reads."""

    def __init__(self, operations: list[Paired]) -> None:
        self.elements: dict[Any, _Element] = {}
        self.duplicated: dict[Any, Paired] = {}
        self.unexpected: dict[Any, Paired] = {}
        self.acknowledged = 0
        adds = [operation for operation in operations if operation.f == "add"]
        for add in adds:
            key = frozen(add.argument)
            element = self.elements.setdefault(key, _Element(add))
            element.add_again(add)
            if add.ok:
                self.acknowledged += 1
                element.is_acknowledged = True
                element.know(add)
        reads = [
            (operation, frozen_all(operation.result or []))
            for operation in operations
            if operation.f == "read" and operation.ok
        ]
        self._scan_forwards(adds, sorted(reads, key=lambda read: read[0].returned))
        self._scan_backwards(reads)

    def _scan_forwards(self, adds: list[Paired], reads: list[tuple[Paired, list[Any]]]) -> None:
        """Find the first read of each element, and unexpected and duplicated elements,
        by return.
        """
        invoked: dict[Any, None] = {}
        unread = set(self.elements)
        next_add = 0
        for read, items in reads:
            while next_add < len(adds) and adds[next_add].called < read.returned:
                if adds[next_add].possible:
                    invoked[frozen(adds[next_add].argument)] = None
                next_add += 1
            contained = set(items)
            for key in contained & unread:
                self.elements[key].know(read)
            unread -= contained
            if not contained <= invoked.keys():
                not_invoked = (key for key in items if key not in invoked)
                self.unexpected = dict.fromkeys(not_invoked, read) | self.unexpected
            if len(contained) < len(items):
                twice = [key for key, count in Counter(items).items() if count > 1]
                self.duplicated = dict.fromkeys(twice, read) | self.duplicated

    def _scan_backwards(self, reads: list[tuple[Paired, list[Any]]]) -> None:
        """Find the last read with and the last one without each element, by invocation."""
        without_present, without_absent = set(self.elements), set(self.elements)
        by_add = sorted(self.elements, key=lambda key: self.elements[key].add.called)
        for read, items in reversed(reads):
            while by_add and self.elements[by_add[-1]].add.called > read.called:
                without_absent.discard(by_add.pop())
            if not without_present and not without_absent:
                return
            contained = set(items)
            found = contained & without_present
            without_present -= found
            for key in found:
                self.elements[key].present = read
            missed = without_absent - contained
            without_absent -= missed
            for key in missed:
                self.elements[key].absent = read


class SetFull:
    """Checks a growing set; see the module."""

    name = "set"
    traits = Traits(
        judges_part=True,
        ticks=(
            Tick(
                "acknowledged elements survived",
                "{elements_acknowledged:element}, none lost",
                counter="elements_acknowledged",
            ),
        ),
        is_about_crashes=True,
    )

    def __init__(self, *, linearizable: bool = True, only_acknowledged: bool = False) -> None:
        """With `only_acknowledged`, an add that has timed out may be read and then lost."""
        self._linearizable, self._only_acknowledged = linearizable, only_acknowledged

    def check(self, run: Run) -> Verdict:
        """Return the verdict.

        Facts: ``elements_attempted``, ``_acknowledged``, ``_stable``, ``_lost``, ``_stale``,
        ``_never_read``, ``_duplicated``, ``_unexpected``, quantiles ``stable_latency_ns`` and
        ``lost_latency_ns``.
        """
        states = _Elements(paired(run.history))
        elements = states.elements.values()
        stable = [element for element in elements if element.stable]
        stale = [element for element in stable if element.missed]
        lost = [element for element in elements if element.missed and not element.stable]
        if run.is_cut_off and not self._linearizable:  # its last read may only be stale
            lost = []
        acknowledged = [element for element in lost if element.is_acknowledged]
        lost = acknowledged if self._only_acknowledged else lost
        facts = {
            "elements_attempted": len(elements),
            "elements_acknowledged": states.acknowledged,
            "elements_stable": len(stable),
            "elements_lost": len(lost),
            "elements_stale": len(stale),
            "elements_never_read": len(elements) - len(stable) - len(lost),
            "elements_duplicated": len(states.duplicated),
            "elements_unexpected": len(states.unexpected),
            "stable_latency_ns": quantiles(
                [element.latency_ns(element.absent) for element in stable]
            ),
            "lost_latency_ns": quantiles([element.latency_ns(element.present) for element in lost]),
        }
        # All were missed by the same last read, so their times do not tell which was lost first.
        lost.sort(key=lambda element: element.present.called if element.present else element.known)
        evidence = [self._lost(element) for element in lost]
        if not acknowledged:  # to accept this must not hide the loss of an acknowledged element
            evidence = [{**found, "signed_message": _NEVER_ACKNOWLEDGED} for found in evidence]
        evidence += [
            self._finding("duplicated", f"a read contains {thawed(key)!r} twice", thawed(key), read)
            for key, read in states.duplicated.items()
        ]
        evidence += [
            self._unexpected(thawed(key), read, states.elements.get(key))
            for key, read in states.unexpected.items()
        ]
        if self._linearizable:
            stale.sort(key=lambda element: -element.latency_ns(element.absent))
            evidence += [self._stale(element) for element in stale]
        idle = "" if stable else "no element was added and then read"
        return concluded(self.name, facts, evidence, idle=idle)

    def _lost(self, element: _Element) -> dict[str, Any]:
        value = element.add.argument
        what = f"element {value!r} was added and then lost"
        if element.present is None:
            what = f"the add of element {value!r} was acknowledged, but no later read contains it"
        return self._finding("lost", what, value, element.add, element.present, element.absent)

    def _unexpected(self, value: Any, read: Paired, element: _Element | None) -> dict[str, Any]:
        what = f"a read contains {value!r}, which was not added"
        failed = element.failed if element else None
        if failed is None or failed.called > read.returned:
            return self._finding("unexpected", what, value, read)
        return self._finding(
            "unexpected", f"{what}: {describe_failure(failed)}", value, failed, read
        )

    def _stale(self, element: _Element) -> dict[str, Any]:
        value = element.add.argument
        what = f"a read lacks element {value!r}, which was known before"
        return self._finding("stale", what, value, element.add, element.absent)

    def _finding(
        self, anomaly: str, what: str, value: Any, *operations: Paired | None
    ) -> dict[str, Any]:
        known = [operation for operation in operations if operation is not None]
        return finding(
            self.name,
            "acknowledged-survives",
            what,
            message=anomaly,
            element=value,
            **shown(*known),
        )
