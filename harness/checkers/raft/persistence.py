"""The rule that a node keeps what it has told others: its term, its vote, and the committed entries
that it has acknowledged (figure 2, "persistent state").

Each function returns what is wrong, or ``""``. The caller knows whether a damaged disk excuses it.
"""

from reprise.cluster.raft_events import is_below


def lost_term(node: str, term: int, promised: int) -> str:
    """A node that has acted in the term `promised` now reports `term`."""
    if term >= promised:
        return ""
    return f"{node} reports term {term} after term {promised}, which it had to keep"


def lost_vote(node: str, term: int, vote: str, promised: str) -> str:
    """A node that has voted for `promised` in `term` now reports `vote`, or ``""`` for none."""
    if vote == promised:
        return ""
    found = f"a vote for {vote}" if vote else "no vote"
    return f"{node} had voted for {promised} in term {term}, but has {found} after the restart"


def lost_entry(node: str, last: int | None, promised: int, when: str = "after the restart") -> str:
    """The log of a node that has stored the committed entry `promised` now ends at `last`."""
    if not is_below(last, promised):
        return ""
    end = "is empty" if last is None else f"ends at {last}"
    return f"{node} had reported the committed entry {promised} as stored, but its log {end} {when}"


def replaced_entry(node: str, last_term: int, promised: int, term: int, when: str) -> str:
    """The log of a node that has stored the committed entry `promised`, of `term`, now ends with an
    entry of `last_term`. Terms never fall along a log.
    """
    if last_term >= term:
        return ""
    return (
        f"{node} had reported the committed entry {promised} of term {term} as stored, "
        f"but its log ends in term {last_term} {when}"
    )
