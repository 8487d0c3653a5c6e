"""One line for a guarantee that several checkers speak of. Pure.

That replicas agree shows in the states which a store prints, and in what its client reads from each
node. Without such a client, a third checker has a line that says what the guarantee needs.
"""

from collections.abc import Sequence
from typing import Final

from reprise.harness.checkers.raft.logged_rules import LoggedRules
from reprise.harness.checkers.raft.logged_states import LoggedStates
from reprise.harness.checkers.run.node_agreement import AGREED, REPLAYS
from reprise.harness.run_result import Guarantee, UndecidedGuarantee

_OF_EVENTS: Final = (LoggedStates.name, LoggedRules.name)
SHARED: Final = (AGREED, REPLAYS)


def without_needs(words: str) -> str:
    """Return the guarantee that a line with these words is about."""
    return words.partition(" (needs ")[0]


def one_line_each(lines: Sequence[tuple[str, Guarantee]]) -> list[Guarantee]:
    """Return `lines`, which have the names of their checkers, with each shared guarantee once.

    Events speak of the replicas, so their lines come first, where those about replicas stand.
    """
    of_events = {line.words: line for name, line in lines if name == LoggedStates.name}
    rules = [line for name, line in lines if name == LoggedRules.name]
    others = [line for name, line in lines if name not in _OF_EVENTS]
    has_states = any(line.evidence for line in of_events.values())
    if not (has_states or rules):
        return others
    asked = {without_needs(line.words): line for line in others}
    shared = [
        _joined(of_events.get(words) if has_states else None, asked.get(words)) for words in SHARED
    ]
    rest = [line for line in others if without_needs(line.words) not in SHARED]
    return [*filter(None, shared), *rules, *rest]


def _joined(printed: Guarantee | None, asked: Guarantee | None) -> Guarantee | None:
    """With states in its events, a store needs nothing of what its client lacks."""
    if not (printed and asked and asked.evidence):
        return printed or asked
    if isinstance(printed, UndecidedGuarantee):
        return printed
    if isinstance(asked, UndecidedGuarantee) or not printed.evidence:
        return asked
    return Guarantee(printed.words, f"{printed.evidence}; local_state: {asked.evidence}")
