"""Checks whether a node recovers from a disk image that a crash may leave, with everything that was
acknowledged.

A node starts on the image, is killed, starts again, and once more after a power loss:

* ``no-unexpected-failure``: the node starts each time; it may halt only at an entry at which every
  replica must halt.
* ``votes-and-log-survive``: its term and vote are those it sent to others, and what it acknowledged
  is in its log unless a later term replaced it.
* ``log-covers-applied-index``: a complete snapshot and a log without a gap cover the durable
  applied index.
* ``store-matches-applied-index``: at durable applied index a the store holds what every replica
  held at a; registry rows and the list of data keys may be newer, never older; two recoveries give
  the same state.
* ``state-matches-log``, ``acknowledged-survives``: after each start ``keys.json`` has the data keys
  that the log says, and all changes that the node has applied.
* ``epochs-never-repeat``: ``keys.json`` has every epoch that the node has used, or it would use one
  twice.

An acknowledged entry may also be missing if a later term replaced one before it. Registry rows and
the row of the keystore may not be older than a version that was reported durable in this
incarnation.

The command ``explore`` creates and boots the images, and the cluster dumps the stopped disk; no
code of the node runs here.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from reprise.cluster.crash_points import point_phrase
from reprise.cluster.reference.encryption.identity import node16
from reprise.cluster.reference.encryption.registry_rows import (
    RegistryKeyMalformed,
    RegistryValueMalformed,
    decode_key,
    decode_row,
)
from reprise.cluster.trace import Applied, Event
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.reference.registry.key_model import KeyVersion
from reprise.harness.checkers.reference.registry.reference_model import (
    RowKey,
    RowVersion,
    reference_registries,
    row_phrase,
)

SAME_AFTERWARDS = ("term", "applied", "last_index", "snapshot_index", "state_hash", "rows")
"""Fields of the node state that must not depend on the number of recoveries."""


class AcknowledgedState(msgspec.Struct, frozen=True, kw_only=True):
    """What others may rely on for one group of one node at one moment.

    `entries`: index -> (term, crc of the data) of the log as far as it was acknowledged or reported
    durable, up to `up_to`; there are none at or below `snapshot`. `vote` is the candidate that got
    the vote in `vote_term`. `rows`: row -> index of its newest durable version in this incarnation;
    `keys` is that of the keystore. `epochs`: data key -> last epoch that the node has used under
    it.
    """

    term: int
    vote_term: int
    vote: str
    snapshot: int
    up_to: int
    entries: Mapping[int, tuple[int, int]]
    rows: Mapping[RowKey, int]
    keys: int = 0
    epochs: Mapping[int, int] = {}


class StartResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one start.

    `how`: how the node had ended before. `refusal`: why it did not start, or ``""``. `halted_at`:
    (group, index) of the entry at which it halted. `state`: the state that it reached.
    """

    how: str
    refusal: str
    halted_at: tuple[int, int] | None
    state: Mapping[str, Any]


class CheckedImage(msgspec.Struct, frozen=True, kw_only=True):
    """One image: `words` describes it, `dump` is its content in this group and `epochs` that of its
    sidecar, `first` and `again` are the results of starts on it.
    """

    node: str
    group: int
    point: str
    words: str
    dump: Mapping[str, Any]
    epochs: Mapping[str, Any] = {}
    first: StartResult
    again: Sequence[StartResult]


class ImageChecker:
    """Checks images of one finished run, given its whole trace."""

    name = "images"

    def __init__(self, trace: Sequence[Event]) -> None:
        self._hashes: dict[tuple[int, int], int] = {}
        """(group, index) -> hash of the state after that entry, as first reported."""
        for event in trace:
            if type(event) is Applied and event.state_hash:
                self._hashes.setdefault((event.group, event.index), event.state_hash)
        self._models = reference_registries(trace)

    def judge(self, promised: AcknowledgedState, seen: CheckedImage) -> list[dict[str, Any]]:
        """Return the violations in the image."""
        found: list[dict[str, Any]] = []

        def report(invariant: str, what: str) -> None:
            text = f"{seen.node} at {point_phrase(seen.point)}, {seen.words}: {what}"
            fields = {"node": seen.node, "group": seen.group, "crash_point": seen.point}
            found.append({**finding(self.name, invariant, text), **fields})

        if seen.first.refusal and not self._must_halt(seen.first):
            report("no-unexpected-failure", f"the node does not start: {seen.first.refusal}")
            return found
        unreadable = [
            f"{part}: {content['unreadable']}"
            for part, content in seen.dump.items()
            if isinstance(content, Mapping) and "unreadable" in content
        ]
        if unreadable:
            what = f"the node started on unreadable files: {'; '.join(unreadable)}"
            report("log-covers-applied-index", what)
            return found
        problems = [
            *_check_hard_state(promised, seen.dump["log"]),
            *_check_log(promised, seen.dump["log"]),
            *_check_coverage(seen.dump),
            *self._check_store(promised, seen),
            *self._check_recovery(seen),
            *self._check_keys(promised, seen),
        ]
        for invariant, what in problems:
            report(invariant, what)
        return found

    def _check_store(
        self, promised: AcknowledgedState, seen: CheckedImage
    ) -> list[tuple[str, str]]:
        store = seen.dump["store"]
        applied = store["applied"]
        model = self._models.get(seen.group)
        rows = _decoded(store["rows"])
        if rows is None or model is None:
            what = "a registry row or its key is malformed"
            return [("store-matches-applied-index", what)] if rows is None else []
        until = max(_last_index(seen.dump["log"]), applied)
        problems = [
            ("store-matches-applied-index", what)
            for key in dict.fromkeys([*model.versions, *rows])
            if (
                what := _row_problem(
                    key,
                    rows.get(key, b""),
                    now=model.row_at(key, applied),
                    ahead=model.ahead(key, applied + 1, until),
                    floor=promised.rows.get(key, 0),
                )
            )
        ]
        keys, now = KeyVersion(**store["keys"]), model.keys.at(applied)
        ahead = [version for version in model.keys.versions if applied < version.index <= until]
        if keys not in (now, *ahead) or keys.index < promised.keys:
            what = f"the keystore is {keys}; at the applied index the log made it {now}"
            problems.append(("store-matches-applied-index", what))
        at_applied = keys == now and all(
            rows.get(key, b"") == model.row_at(key, applied).row for key in model.versions
        )
        known = self._hashes.get((seen.group, applied))
        if not problems and at_applied and known not in (None, store["state_hash"] or known):
            what = (
                f"the store says applied {applied} and holds another state than the cluster "
                "had there"
            )
            problems.append(("store-matches-applied-index", what))
        return problems

    def _check_keys(self, promised: AcknowledgedState, seen: CheckedImage) -> list[tuple[str, str]]:
        """Check the sidecar of a node with data keys."""
        if seen.group:
            return []
        problems = _check_epochs(promised.epochs, seen.epochs, "the disk")
        model = self._models.get(0)
        for start in (seen.first, *seen.again):
            keys = start.state.get("keys")
            if keys is None or model is None:
                continue
            when = f"the node after {start.how}"
            problems += _check_epochs(promised.epochs, keys["epochs"], when)
            found = KeyVersion(**{name: keys[name] for name in KeyVersion.__struct_fields__})
            if found != (expected := model.keys.at(found.index)):
                what = f"{when} has the data keys {found}; the log says {expected}"
                problems.append(("state-matches-log", what))
            needed = 0 if start.state["recovering"] else model.keys.at(start.state["applied"]).index
            if found.index < needed:
                what = f"{when} lacks the change of data keys of entry {needed}"
                problems.append(("acknowledged-survives", what))
        return problems

    def _must_halt(self, start: StartResult) -> bool:
        """Return whether the node halted where every replica must halt."""
        if start.halted_at is None:
            return False
        group, index = start.halted_at
        model = self._models.get(group)
        return model is not None and model.halt is not None and model.halt.index == index

    def _check_recovery(self, seen: CheckedImage) -> list[tuple[str, str]]:
        """Check the state after the first recovery and after further ones."""
        if seen.first.refusal:
            halts = all(self._must_halt(again) for again in seen.again)
            what = "it halts at first, but not after another crash"
            return [] if halts else [("no-unexpected-failure", what)]
        state = seen.first.state
        known = self._hashes.get((seen.group, state["applied"]))
        problems: list[tuple[str, str]] = []
        if not state["recovering"] and known not in (None, state["state_hash"]):
            what = (
                f"recovery reached another state at {state['applied']} than the cluster had there"
            )
            problems.append(("store-matches-applied-index", what))
        for again in seen.again:
            if again.refusal:
                what = f"it starts at first, but not after {again.how}: {again.refusal}"
                problems.append(("no-unexpected-failure", what))
                continue
            changed = [name for name in SAME_AFTERWARDS if state[name] != again.state[name]]
            if changed:
                text = ", ".join(
                    f"{name} {state[name]} and {again.state[name]}" for name in changed
                )
                what = f"recovery is not idempotent, after {again.how}: {text}"
                problems.append(("store-matches-applied-index", what))
        return problems


def _check_hard_state(promised: AcknowledgedState, log: Mapping[str, Any]) -> list[tuple[str, str]]:
    if log["term"] < promised.term:
        what = f"the disk has term {log['term']}, but the node sent term {promised.term}"
        return [("votes-and-log-survive", what)]
    if log["term"] == promised.vote_term and log["vote"] != promised.vote:
        voted = log["vote"] or "no vote"
        what = f"in term {promised.vote_term} it voted for {promised.vote}; the disk has {voted}"
        return [("votes-and-log-survive", what)]
    return []


def _check_log(promised: AcknowledgedState, log: Mapping[str, Any]) -> list[tuple[str, str]]:
    actual = {index: (term, crc) for index, term, crc in log["entries"]}
    base = max(log["snapshot_index"], promised.snapshot)
    if log["snapshot_index"] < promised.snapshot and min(actual, default=0) > promised.snapshot + 1:
        what = f"the log begins at {min(actual)}, after snapshot {promised.snapshot}"
        return [("votes-and-log-survive", what)]
    for index in range(base + 1, promised.up_to + 1):
        if index not in actual:
            what = (
                f"entry {index} is missing; the node acknowledged everything up to {promised.up_to}"
            )
            return [("votes-and-log-survive", what)]
        expected = promised.entries.get(index)
        if expected is not None and actual[index] != expected:
            if log["term"] > expected[0]:
                return []  # A later term replaced it, and everything behind it with it.
            what = f"entry {index} is not the one that the node acknowledged"
            return [("votes-and-log-survive", what)]
    return []


def _check_coverage(dump: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Check that snapshots and log cover the applied index."""
    log, applied = dump["log"], dump["store"]["applied"]
    indexes = [entry[0] for entry in log["entries"]]
    usable = [snapshot["index"] for snapshot in dump["snapshots"] if snapshot["usable"]]
    bases = [index for index in usable if index <= log["snapshot_index"]]
    for base in sorted([*bases, *([] if log["snapshot_index"] else [0])], reverse=True):
        behind = [index for index in indexes if index > base]
        gapless = behind == list(range(base + 1, base + 1 + len(behind)))
        if gapless and base + len(behind) >= max(applied, log["snapshot_index"]):
            return []
    what = (
        f"no complete snapshot with the log after it covers applied {applied}: usable snapshots "
        f"{usable or 'none'}; the log refers to snapshot {log['snapshot_index']} and has entries "
        f"{f'{indexes[0]} to {indexes[-1]}' if indexes else 'none'}"
    )
    return [("log-covers-applied-index", what)]


def _check_epochs(
    used: Mapping[int, int], noted: Mapping[str, Any], where: str
) -> list[tuple[str, str]]:
    return [
        (
            "epochs-never-repeat",
            f"{where} has epoch {found} of data key {key_id}; the node has used {epoch}",
        )
        for key_id, epoch in used.items()
        if (found := noted.get(str(key_id), 0)) < epoch
    ]


def _last_index(log: Mapping[str, Any]) -> int:
    last: int = log["entries"][-1][0] if log["entries"] else log["snapshot_index"]
    return last


def _row_problem(
    key: RowKey, row: bytes, *, now: RowVersion, ahead: Sequence[RowVersion], floor: int
) -> str:
    """Return the problem with one row, or ``""``; `now` is the row at the applied index."""
    matching = [version for version in (now, *ahead) if version.row == row]
    if not matching:
        actual, expected = row_phrase(row), row_phrase(now.row)
        return f"a writer of key {key[0]} has {actual}; up to there the log gives {expected}"
    if matching[-1].index < floor:
        return f"row {key} is older than its version of entry {floor}, which was claimed durable"
    return ""


def _decoded(rows: Mapping[str, str]) -> dict[RowKey, bytes] | None:
    """Return the rows by key; None if one is malformed."""
    found: dict[RowKey, bytes] = {}
    try:
        for key, value in rows.items():
            dek_id, short_id = decode_key(bytes.fromhex(key))
            raw = bytes.fromhex(value)
            if node16(decode_row(raw).full_node_id) != short_id:
                return None
            found[dek_id, short_id] = raw
    except (RegistryKeyMalformed, RegistryValueMalformed):
        return None
    return found
