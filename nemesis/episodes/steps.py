"""The language of episodes, the short scripts of faults and waits that the nemesis executes.

A step is a verb with arguments, such as ``cut leader`` or ``await-writes 20``; words are separated
and quoted as in a shell. This module lists the verbs, checks a user's steps before a run starts,
and gives shrinking shorter versions of an episode.

To add a verb, add a row to `VERBS` and a method with its name to `nemesis.episodes.runner`, or to
`nemesis.episodes.faults` if it waits for nothing.

``await-writes`` and ``await-reads`` fail only if no operation succeeds at all. ``await-leader`` and
``await-writes`` do not wait while the cluster has no majority.

docs/faults.md has the steps that users write. Only a search writes these:

* ``arm ROLE HOW PHASE SEED`` arms a crash point that the run has learned. PHASE is ``load``,
  ``start`` or a maintenance operation.
* ``arm-error ROLE ERROR PHASE SEED`` lets a kind of file fail that the program has used in this
  run. SEED picks the kind.
* ``rejoin ROLE`` restores the nodes, but their disks go on failing.
* ``kill-child ROLE N`` kills the child process with this number.
* ``hold-clients`` holds back reads as well as writes.
* ``await-start ROLE`` waits until the nodes run, for as long as for a leader. A node that was
  removed starts only once it has been added.
* ``await-busy`` waits up to 2 s until the answers of a promise show work in the background.
* ``await-majority`` waits until a write succeeds, or the recovery timeout has expired.
* ``await-install ROLE`` waits until nodes that were out have caught up: until they agree, or else
  up to 5 s for the hint ``snapshot_received``.
* ``await-file ROLE FILES`` waits up to 5 s until one of the nodes creates such a file.
* ``watch-messages ROLE`` learns which messages the nodes send.
* ``await-messages ROLE`` then waits up to 15 s until the nodes send again.
* ``crash-at-message ROLE HOW SEED`` crashes one node at a learned message, or at once if none was
  seen.
* ``crash-at-next-message ROLE HOW SEED`` learns the nodes' messages, and crashes one node at the
  next kind of message that has not been tried. It does nothing if all kinds have been tried.
* ``crash-at-other-messages ROLE HOW SEED`` restarts the nodes and crashes one of them for each kind
  of message that has not been tried, up to 20 times.
"""

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, get_args

import msgspec

from reprise.cluster.node_names import by_service
from reprise.cluster.raft_events import KINDS
from reprise.cluster.worlds.message_points import ANYBODY, CLIENTS, STATEMENT, WITHOUT, WORDS_MAX
from reprise.cluster.worlds.world import DiskOperation
from reprise.harness.errors import UserMistake
from reprise.harness.fault_names import (
    fault_name,
    shown_step,
)
from reprise.harness.list_shrinking import shorter_lists
from reprise.nemesis.fault_arguments import check_fault_word, check_word
from reprise.nemesis.partition import GRUDGES
from reprise.nemesis.targets import service_words

EPISODE: Final = "episode"
"""The operation of the nemesis."""

FIRST_POWER: Final = "first-power"
"""The one verb that a world must know of before its nodes start."""

RESTORE_BACKUP: Final = "restore-backup"
RESTORE_TO_NEW_NODES: Final = "restore-to-new-nodes"
"""The verbs that take acknowledged writes back, which not every workload can judge."""

NEW_MEMBERS, RESTORES_TO_NEW_NODES = "new-members", "restores-to-new-nodes"
"""What the verbs need that give nodes new names and addresses. The system must allow that too."""

ROLES: Final = (
    "leader",
    "follower",
    "former-leader",
    "not-yet-leader",
    "touched",
    "latest",
    "behind",
    "others",
    "minority",
    "majority",
    "all",
)
"""See `nemesis.episodes.faults.Faults.nodes_in`."""

CHANGES: Final = ("add", "promote", "remove", "leave", "replace")
"""Changes of the reference cluster's members."""

EIO: Final = "eio"
FULL, EIO_ONCE = "full", "eio-once"
DISK_ERRORS: Final = (EIO, EIO_ONCE, FULL)
"""Every sync fails; the next sync does, and then every write; every write finds no space."""

NUMBER_MAX: Final = 1_000_000_000


class Verb(msgspec.Struct, frozen=True):
    """The kinds of a verb's `arguments`, of which the last `optional` may be missing, and what it
    `needs` of the world.
    """

    arguments: tuple[str, ...] = ()
    needs: str = ""
    optional: int = 0


VERBS: Final = {
    "kill": Verb(("ROLE",), "kill"),
    "power": Verb(("ROLE",), "power"),
    FIRST_POWER: Verb(("ROLE",), "first-power"),
    "kill-process": Verb(("ROLE", "NUMBER"), "process-kills"),
    "kill-child": Verb(("ROLE", "NUMBER"), "process-kills"),
    "stop": Verb(("ROLE",), "clean-stop"),
    "pause": Verb(("ROLE",), "pause"),
    "cut": Verb(("ROLE", "SHAPE"), "cut", optional=1),
    "slow-links": Verb(("ROLE", "NUMBER"), "link-faults"),
    "slow-motion": Verb(("NUMBER",)),
    "slow-disk": Verb(("ROLE", "NUMBER"), "disk-faults"),
    "fail-disk": Verb(("ROLE", "ERROR", "NAME"), "disk-ledger"),
    "heal-disk": Verb(("ROLE",), "disk-ledger"),
    "slow-clock": Verb(("ROLE",), "clock-rate"),
    "jump-clock": Verb(("ROLE", "OFFSET"), "realtime"),
    "damage": Verb(("ROLE", "NUMBER", "NUMBER"), "file-faults"),
    "roll-back": Verb(("ROLE",), "old-disks"),
    "wipe": Verb(("ROLE",), "wipes"),
    "remove": Verb(("ROLE",), "member-hooks"),
    "replace": Verb(("ROLE",), NEW_MEMBERS),
    "upgrade": Verb(("ROLE",), "versions"),
    "downgrade": Verb(("ROLE",), "versions"),
    "save-backup": Verb(("ROLE",), "backups"),
    RESTORE_BACKUP: Verb((), "backups"),
    RESTORE_TO_NEW_NODES: Verb((), RESTORES_TO_NEW_NODES),
    "hold-message": Verb(("ROLE",), "moments"),
    "hold-connection": Verb(("ROLE", "SENDERS", "NUMBER"), "held-connections", optional=1),
    "slice-messages": Verb(("ROLE",), "moments"),
    "hold-writes": Verb((), "hold-writes"),
    "hold-clients": Verb((), "hold-writes"),
    "release": Verb(),
    "burst": Verb(("NUMBER", "NUMBER"), "hold-writes", optional=1),
    "resume": Verb(("ROLE",)),
    "restore": Verb(("ROLE",)),
    "rejoin": Verb(("ROLE",), "disk-ledger"),
    "lead": Verb(("ROLE",)),
    "maintain": Verb(("ROLE", "NAME")),
    "arm": Verb(("ROLE", "HOW", "NAME", "NUMBER"), "disk-ledger"),
    "arm-disk": Verb(("ROLE", "HOW", "WHEN", "OPERATION", "NAME", "NUMBER"), "disk-crashes"),
    "arm-error": Verb(("ROLE", "ERROR", "NAME", "NUMBER"), "disk-ledger"),
    "arm-log": Verb(("ROLE", "HOW", "PATTERN"), "logs"),
    "arm-event": Verb(("ROLE", "HOW", "EVENT", "NUMBER"), "logs", optional=1),
    "arm-point": Verb(("ROLE", "HOW", "POINT", "NUMBER"), "crash-points"),
    "watch-messages": Verb(("ROLE",), "message-crashes"),
    "await-messages": Verb(("ROLE",), "message-crashes"),
    "crash-at-message": Verb(("ROLE", "HOW", "NUMBER"), "message-crashes"),
    "crash-at-other-messages": Verb(("ROLE", "HOW", "NUMBER"), "message-crashes"),
    "crash-at-next-message": Verb(("ROLE", "HOW", "NUMBER"), "message-crashes"),
    "crash-at-send": Verb(
        ("ROLE", "HOW", "SIDE", "RECEIVER", "WORDS", "COUNT", "FURTHER", "REQUEST"),
        "message-crashes",
        optional=2,
    ),
    "change": Verb(("ROLE", "CHANGE"), "membership"),
    "hand-over": Verb(("ROLE",), "membership"),
    "damage-log": Verb(("ROLE", "NUMBER"), "disk-dump"),
    "await-crash": Verb(("NUMBER",), optional=1),
    "await-error": Verb(("NUMBER",), "disk-ledger", optional=1),
    "await-start": Verb(("ROLE",), "logs"),
    "await-ready": Verb(("ROLE", "NUMBER"), "logs", optional=1),
    "await-log": Verb(("ROLE", "PATTERN"), "logs"),
    "await-file": Verb(("ROLE", "NAME"), "disk-ledger"),
    "await-install": Verb(("ROLE",), "hold-writes"),
    "await-agreement": Verb((), "hold-writes"),
    "await-members": Verb((), "hold-writes"),
    "await-majority": Verb((), "hold-writes"),
    "await-maintenance": Verb(),
    "await-leader": Verb(),
    "await-writes": Verb(("NUMBER",)),
    "await-reads": Verb(("NUMBER",)),
    "await-calm": Verb(),
    "await-busy": Verb((), "hold-writes"),
    "await-work": Verb((), "hold-writes"),
    "sleep": Verb(("NUMBER",)),
}

_WORDS: Final[dict[str, Sequence[str]]] = {
    "CHANGE": CHANGES,
    "SHAPE": tuple(GRUDGES),
    "ERROR": DISK_ERRORS,
    "EVENT": tuple(KINDS),
    "SENDERS": ("peers", CLIENTS),
    "HOW": ("kill", "power"),
    "WHEN": ("before", "during", "after"),
    "SIDE": ("before", "after"),
    "OPERATION": get_args(DiskOperation),
}
_CONDITIONS: Final = re.compile(rf"({WITHOUT}?([A-Za-z]{{2,}}|{STATEMENT}\w+)( |$))*")


def check_steps(value: Mapping[str, Any], nodes: Sequence[str]) -> None:
    """Raise UserMistake for the first step of an episode that cannot be carried out on `nodes`.

    `nemesis.catalogue.check_fault` also checks the names of crash points.
    """
    for text in value["steps"]:
        where = f"{EPISODE}: step {shown_step(text)!r}:"
        try:
            name, *arguments = shlex.split(text) or [""]
        except ValueError:
            raise UserMistake(f"{where} a quotation is not closed") from None
        check_fault_word(f"{where} the verb", name, VERBS)
        kinds = VERBS[name].arguments
        if not len(kinds) - VERBS[name].optional <= len(arguments) <= len(kinds):
            raise UserMistake(f"{where} write {' '.join([fault_name(name), *kinds])}")
        for kind, word in zip(kinds, arguments, strict=False):
            _check_argument(where, kind, word, nodes)
            if (kind, word) == ("WHEN", "during") and arguments[1:4] != ["power", word, "write"]:
                raise UserMistake(f"{where} only a write can be torn; write power during write")


def _check_argument(where: str, kind: str, word: str, nodes: Sequence[str]) -> None:
    if kind == "ROLE":
        check_word(f"{where} the role or node", word, [*ROLES, *nodes, *service_words(nodes)])
    elif kind in _WORDS:
        check_word(f"{where} the word", word, _WORDS[kind])
    elif kind == "RECEIVER":
        check_word(f"{where} the receiver", word, [*nodes, *by_service(nodes), CLIENTS, ANYBODY])
    elif kind == "WORDS" and not re.fullmatch(rf"([A-Za-z]{{2,}}( |$)){{0,{WORDS_MAX}}}", word):
        raise UserMistake(f"{where} write up to {WORDS_MAX} words, each of two letters or more")
    elif kind in ("FURTHER", "REQUEST") and not _CONDITIONS.fullmatch(word):
        raise UserMistake(f"{where} write words of two letters or more, as in 'commit -prepare'")
    elif kind == "COUNT" and not word.strip("0"):
        raise UserMistake(f"{where} messages are counted from 1")
    elif kind in ("NUMBER", "OFFSET", "COUNT"):
        digits = word.removeprefix("-") if kind == "OFFSET" else word
        if not re.fullmatch(r"[0-9]{1,10}", digits) or int(digits) > NUMBER_MAX:
            least = {"NUMBER": 0, "COUNT": 1, "OFFSET": -NUMBER_MAX}[kind]
            raise UserMistake(
                f"{where} {word!r} is no whole number from {least:,} to {NUMBER_MAX:,}"
            )
    elif kind == "PATTERN":
        try:
            re.compile(word)
        except re.error as error:
            raise UserMistake(f"{where} {word!r} is no regular expression: {error}") from None


def needs_of(steps: Sequence[str]) -> frozenset[str]:
    """Return what a world must be able to do for `steps`, which were checked."""
    return frozenset(VERBS[shlex.split(text)[0]].needs for text in steps) - {""}


def with_fewer_steps(value: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
    """Yield the arguments of a fault with some of its steps left out, the shortest first; nothing
    if it is no episode. Any part of an episode is an episode, because each ends by restoring all
    nodes.
    """
    return ({**value, "steps": steps} for steps in shorter_lists(value.get("steps", ())) if steps)
