"""What each kind and each field of Raft events is good for, as the table of rules in
docs/raft-events.md has it. ``reprise lint`` says so of those that a store leaves out. Pure.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

_AGREE, _ORDER, _PERSISTENCE = "replicas-agree", "apply order", "persistence"
_SAFETY, _MATCHING, _COMPLETE = "state machine safety", "log matching", "leader completeness"
_NEWER_LOG, _APPEND_ONLY, _STALE = "vote for a newer log", "leader append-only", "stale read"
_ELECTED, _COMMITTED = "election by quorum", "commit by quorum"
_EARLIER_TERM: Final = "commit of an earlier term"

ITSELF: Final = ""
"""In place of a field: the event with only its required fields."""

RULES: Final[Mapping[str, Mapping[str, tuple[str, ...]]]] = {
    "started": {
        ITSELF: (_ORDER, _APPEND_ONLY),
        "applied": (_ORDER, _AGREE),
        "state": (_AGREE,),
        **dict.fromkeys(("term", "vote", "last_index"), (_PERSISTENCE,)),
    },
    "applied": {
        ITSELF: (_ORDER,),
        "state": (_AGREE,),
        "first": (_ORDER,),
        **dict.fromkeys(("entry_term", "hash"), (_SAFETY,)),
    },
    "snapshot": {"state": (_AGREE,)},
    "installed": {ITSELF: (_ORDER,), **dict.fromkeys(("index", "state"), (_AGREE,))},
    "voted": {
        ITSELF: ("one vote per term", _PERSISTENCE),
        **dict.fromkeys(
            ("last_index", "last_term", "candidate_index", "candidate_term"), (_NEWER_LOG,)
        ),
    },
    "leader": {
        ITSELF: ("election safety", _APPEND_ONLY),
        "last_index": (_COMPLETE,),
        **dict.fromkeys(("by", "voters"), (_ELECTED,)),
    },
    "appended": {
        ITSELF: (_PERSISTENCE,),
        "term": (_APPEND_ONLY,),
        **dict.fromkeys(("first", "previous_term", "hash"), (_MATCHING,)),
    },
    "acknowledged": {ITSELF: (_PERSISTENCE,)},
    "committed": {
        "term": (_PERSISTENCE, _COMPLETE, _STALE, _EARLIER_TERM),
        "entry_term": (_SAFETY, _EARLIER_TERM),
        "by": (_COMMITTED, _EARLIER_TERM),
        "voters": (_COMMITTED,),
    },
    "read": dict.fromkeys(("read_index", "term"), (_STALE,)),
}
"""Kind -> field -> the rules that it serves."""

RARE_KINDS: Final = {"snapshot": "load", "installed": "a lagging follower"}
"""The kinds that a short run without faults need not bring about, with what it lacks."""


def rules_of(kind: str) -> list[str]:
    """Return the rules that a kind serves with all its fields."""
    return [*dict.fromkeys(rule for rules in RULES[kind].values() for rule in rules)]
