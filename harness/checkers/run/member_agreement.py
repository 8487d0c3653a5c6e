"""Checks that all nodes of a system list the same members, and the right ones.

The lists are taken during the run (`harness.runner.member_lists`), and this checker reads them from
the trace. Nodes may agree on a wrong list, so it is also held against the changes that Reprise has
made. An entry stands for a node if it has the name or the address of that as a word.

The first lists are taken before any load or fault, and may still be incomplete. All later ones are
judged. A client may have a method of this name for something else, such as the elements of a set:
lists that are never right and never name a node make the run unknown.

The finding ``members-agree`` means that the nodes give different lists. ``members-are-right`` means
that they agree, but their list has a removed member, lacks a member, or has the wrong length. A
node that gives no list makes the run unknown.
"""

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from reprise.cluster.trace import Identity, MembersListed
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding, obstructed
from reprise.harness.checkers.trace_views import rare_events
from reprise.harness.checkers.traits import Tick, Traits

METHOD: Final = "members"
MEMBERS_AGREED: Final = "lists of members agreed"

_WORD: Final = re.compile(r"[\w.-]+")
_SECOND_NS: Final = 1_000_000_000


class Mistake(NamedTuple):
    """What is wrong with the lists; `node` is the one that differs from all others."""

    invariant: str
    what: str
    node: str = ""


def is_right(listed: MembersListed) -> bool:
    """Return whether nodes have given lists, and nothing is wrong with them."""
    return bool(listed.lists) and not (listed.silent or mistake_in(listed))


def mistake_in(listed: MembersListed) -> Mistake | None:
    """Return what is wrong with the lists of the nodes that have given one."""
    lists = listed.lists
    if not lists:
        return None

    def trust(node: str) -> tuple[bool, int]:
        """A right list counts for more than a frequent one."""
        return not _why_wrong(lists[node], listed), [*lists.values()].count(lists[node])

    def words(node: str) -> str:
        name = listed.members[node].name
        return f"{node}{'' if name == node else f', now {name},'} lists {lists[node]}"

    usual = max(lists, key=trust)
    if odd := [node for node in lists if lists[node] != lists[usual]]:
        is_to_blame = len(odd) == 1 and trust(odd[0]) < trust(usual)
        what = f"{words(odd[0])}, but {words(usual)}"
        return Mistake("members-agree", what, odd[0] if is_to_blame else "")
    if wrong := _why_wrong(lists[usual], listed):
        return Mistake("members-are-right", f"the nodes list {lists[usual]}, {wrong}")
    return None


def _why_wrong(entries: Sequence[str], listed: MembersListed) -> str:
    for former in listed.former:
        if _entries_of(former, entries):
            return f"although {former.name} at {former.address} is no member any more"
    members = listed.members.values()
    named = {entry for member in members for entry in _entries_of(member, entries)}
    # An entry that names nobody, such as an id, may stand for any member.
    for member in members if named == {*entries} else ():
        if not _entries_of(member, entries):
            return f"without the member {member.name} at {member.address}"
    if len(entries) != len(members):
        return f"but the cluster has {len(members)} members"
    return ""


def _entries_of(identity: Identity, entries: Sequence[str]) -> list[str]:
    return [entry for entry in entries if {*identity} & {*_WORD.findall(entry)}]


def _is_about_members(listed: MembersListed) -> bool:
    """Return whether the lists are right, or at least name a node."""
    entries = [entry for entries in listed.lists.values() for entry in entries]
    names_a_node = any(_entries_of(member, entries) for member in listed.members.values())
    return names_a_node or (bool(listed.lists) and not mistake_in(listed))


class MemberAgreement:
    """Reports the first lists that were still wrong at the end of a wait."""

    name = "members"
    traits = Traits(
        promise="nodes",
        judges_part=True,
        time_may_settle=False,
        scope="the run",
        after_restore="goes on",
        ticks=(
            Tick(
                MEMBERS_AGREED,
                "{member_comparisons:comparison}",
                caveat="{member_comparisons_after_changes} after a member had left",
                counter="member_comparisons",
            ),
        ),
    )

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the facts of its tick."""
        made = [event for event in rare_events(run.trace) if isinstance(event, MembersListed)]
        judged = made[1:]
        right = [listed for listed in judged if len(listed.lists) > 1 and is_right(listed)]
        facts = {
            "member_comparisons": len(right),
            "member_comparisons_after_changes": sum(bool(listed.former) for listed in right),
        }
        if made and not any(map(_is_about_members, made)):
            return self._without_lists(made[-1], facts, run)
        for listed in judged:
            if mistake := mistake_in(listed):
                what = f"after a wait of {listed.waited_ns / _SECOND_NS:.0f} s, {mistake.what}"
                found = finding(
                    self.name, mistake.invariant, what, node=mistake.node, time_ns=listed.at_ns
                )
                return Verdict(valid=False, facts=facts, evidence=[found])
        for listed in judged:
            for node, error in listed.silent.items():
                return obstructed(self.name, facts, f"{node} does not list its members: {error}")
        if made and not (judged or is_right(made[0])):
            return self._without_lists(made[0], facts, run)
        return Verdict(valid=True, facts=facts)

    def _without_lists(self, last: MembersListed, facts: dict[str, int], run: Run) -> Verdict:
        """Return the verdict if no lists were right, and none could be held against the nodes."""
        if run.is_cut_off:
            return Verdict(valid=True, facts=facts)
        mistake = mistake_in(last)
        errors = (f"{node}: {error}" for node, error in last.silent.items())
        what = (
            f"the client's method {METHOD} never listed the members of the cluster "
            f"({mistake.what if mistake else next(errors)}); "
            "if it is for something else, give it another name"
        )
        return obstructed(self.name, facts, what)
