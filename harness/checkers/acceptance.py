"""Apply the user's list of known bugs (``--accept``) to the findings of a run, so that only new
bugs fail it.

A *cause* is the findings with one signature, and an *entry* is a line of that list. Each finding is
judged by itself, so that an accepted one hides no other with the same signature. A checker keeps
its verdict; `harness.verdict` leaves it out of that of the run. If an accepted bug has kept the run
from testing anything, the run is *masked*, and its verdict is unknown.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import msgspec

from reprise.cluster.trace import Event, Repaired, Stopped
from reprise.cluster.weakness import Weakness, known_as
from reprise.harness.checkers.accept_entries import EVERY_CAUSE, AcceptEntry, escaped, parse_entry
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding, obstructed, untested
from reprise.harness.checkers.exits import ExitSigner
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.finding_order import is_cause, signed_causes
from reprise.harness.checkers.run.circumstances import REPAIR, FaultsBefore
from reprise.harness.checkers.run.logged_errors import LoggedErrors
from reprise.harness.checkers.run.read_back import end_of_faults
from reprise.harness.checkers.run.shared_data import DISTURBED
from reprise.harness.checkers.run.wrong_answers import WrongAnswers
from reprise.harness.checkers.signature import Cause, cause_in, rough_cause_in
from reprise.harness.checkers.traits import Traits

__all__ = [
    "EVERY_CAUSE",
    "MASKED",
    "Acceptance",
    "Sighting",
]

MASKED: Final = "accepted causes"
"""The name of the unknown verdict of a run that an accepted cause kept from proving anything."""
MASKED_TRAITS: Final = Traits(promise="none", explains_unknown=True)


class Sighting(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """A cause in one run: its stored signature, and the narrowest `entry` that accepts it."""

    cause: str
    entry: str
    is_accepted: bool = False
    known: str = ""
    """What the system says about it, if it is a documented weakness."""
    checker: str = ""
    of_dependency: bool = False
    """Whether it is a weakness of a dependency, which needs no entry."""
    signature: Cause
    """What `cause` is the text of."""
    rough_entry: str = ""
    """The user's entry that accepts it without naming its function or its assert, and so may accept
    other bugs too.
    """


class Acceptance(msgspec.Struct, frozen=True):
    """What a run accepts: the user's `entries`, and the `weaknesses` (by node or store) of the
    nodes that are `dependencies`.
    """

    entries: Sequence[str] = ()
    weaknesses: Mapping[str, Sequence[Weakness]] = {}
    dependencies: frozenset[str] = frozenset()

    def accepts_exit(self, ending: Stopped, nodes: Sequence[str], trace: Sequence[Event]) -> bool:
        """Return whether the cause for which a node has ended is accepted."""
        signed = ExitSigner(trace, nodes).fields(ending)
        # Every entry with this message covers the line in the log, see `AcceptEntry.covers`.
        found = finding(LoggedErrors.name, "no-unexpected-failure", "", ending, **signed)
        return self._sighting(Finding.of(found), None).is_accepted

    def mark(
        self, verdicts: Mapping[str, Verdict], traits: Mapping[str, Traits], run: Run
    ) -> list[Sighting]:
        """Set ``is_accepted`` in the findings of failed checkers, and return all causes."""
        failed = {name: verdict for name, verdict in verdicts.items() if verdict.valid is False}
        if not failed:
            return []
        # What workloads do to each other in a trial is no bug; they must be run apart instead.
        if self.entries and any(verdict.facts.get(DISTURBED) for verdict in verdicts.values()):
            return NOTHING_ACCEPTED.mark(verdicts, traits, run)
        faults = FaultsBefore(run)
        sightings = []
        for name, verdict in failed.items():
            is_about_data = traits[name].promise == "data" or name == WrongAnswers.name
            for found, signed in signed_causes(name, verdict.evidence, traits[name]):
                sightings.append(self._sighting(signed, faults if is_about_data else None))
                if sightings[-1].is_accepted:
                    found["is_accepted"] = True
                    if signed.hides and not sightings[-1].rough_entry:
                        found.update(unchecked=signed.hides, blocks_pass=True)
        if _free_followers(failed.values(), sightings):
            return self.mark(verdicts, traits, run)
        return [*dict.fromkeys(sightings)]

    def _sighting(self, found: Finding, faults: FaultsBefore | None) -> Sighting:
        before, to_blame = faults.of(found) if faults else (frozenset[str](), frozenset[str]())
        signature = cause_in(found).signature
        by_line = rough_cause_in(found).signature
        # An entry may leave out the function, and the assert of a rule that gives no message.
        message = signature.message if by_line.message else ""
        rough = msgspec.structs.replace(signature, message=message, place="")
        if found.is_stuck:
            # What a look has seen must not change the verdict, so an entry need not name it.
            plain = self._sighting(found.replace(is_stuck=False, signed_place=""), faults)
            if plain.is_accepted:
                return plain
            to_blame &= {REPAIR}  # its location tells more than the faults before it
        weaknesses = self.weaknesses.get(found.node or found.store, ())
        known = max(
            known_as(str(_entry(name, to_blame)), weaknesses) for name in (signature, by_line)
        )
        of_dependency = bool(known) and not faults and found.node in self.dependencies
        precise = self._covering(signature, before)
        wider = [entry for entry in self._covering(rough, before) if entry not in precise]
        is_listed = bool(precise or wider)
        if is_listed and not any(self._covering(name, to_blame) for name in (signature, rough)):
            to_blame = before  # a night asks later whether the file still covers this entry
        return Sighting(
            cause=signature.stored,
            entry=str(_entry(signature, to_blame)),
            is_accepted=of_dependency or is_listed,
            known=known,
            checker=signature.checker,
            of_dependency=of_dependency,
            signature=signature,
            rough_entry=next(iter(wider), ""),
        )

    def _covering(self, signature: Cause, faults: frozenset[str]) -> list[str]:
        """Return the entries that accept `signature` after these `faults`."""
        wanted = _entry(signature, faults)
        return [entry for entry in self.entries if parse_entry(entry).covers(wanted)]


def _free_followers(verdicts: Iterable[Verdict], sightings: Sequence[Sighting]) -> bool:
    """Make a cause of each finding that was put down to an accepted one, since it may be another
    bug. Return whether there was any.
    """
    accepted = {sighting.cause for sighting in sightings if sighting.is_accepted}
    findings = [found for verdict in verdicts for found in verdict.evidence]
    followers = [found for found in findings if found.get("follows") in accepted]
    for found in followers:
        del found["follows"], found["is_consequence"]
    return bool(followers)


def _entry(signature: Cause, faults: frozenset[str]) -> AcceptEntry:
    return AcceptEntry(escaped(signature.words), faults)


NOTHING_ACCEPTED: Final = Acceptance()


def is_excused(verdict: Verdict) -> bool:
    """Return whether a checker has failed for nothing but accepted causes and consequences."""
    findings = [*map(Finding.of, verdict.evidence)]
    is_explained = any(finding.is_accepted or finding.is_consequence for finding in findings)
    return verdict.valid is False and is_explained and not any(map(is_cause, findings))


def was_read_back(verdicts: Mapping[str, Verdict], traits: Mapping[str, Traits], run: Run) -> bool:
    """Return whether the system served after its faults, so that wrong data would have shown."""
    facts = {name: value for verdict in verdicts.values() for name, value in verdict.facts.items()}
    findings = [Finding.of(found) for verdict in verdicts.values() for found in verdict.evidence]
    return (
        any(trait.promise == "data" for trait in traits.values())
        # Each of several stores has this fact, after its name.
        and all(facts[name] != -1 for name in facts if name.endswith("recovered_after_ns"))
        and not any(finding.invariant == "data-is-readable" for finding in findings)
        and not any(
            operation.is_wrong_answer for operation in run.history[end_of_faults(run.history) :]
        )
        # The whole system failed while a node was down, and that may have had a second reason.
        and not any(finding.is_consequence and not finding.node for finding in findings)
    )


def masking(verdicts: Mapping[str, Verdict], run: Run, *, is_read_back: bool) -> Verdict | None:
    """Return the verdict `MASKED` for a run whose causes are all accepted, if it needs one."""
    last_repairs = {event.node: event for event in run.trace if isinstance(event, Repaired)}
    if failed := next((repair for repair in last_repairs.values() if repair.error), None):
        return obstructed(MASKED, {}, f"the hook repair failed at {failed.node}: {failed.error}")
    findings = [Finding.of(found) for verdict in verdicts.values() for found in verdict.evidence]
    gaps = [finding for finding in findings if finding.unchecked]
    if obstacle := next((gap for gap in gaps if gap.blocks_pass), None):
        return obstructed(MASKED, {}, obstacle.unchecked)
    is_undecided = any(verdict.valid == "unknown" for verdict in verdicts.values())
    stays_down = any(finding.stays_down for finding in findings)
    if is_read_back and not (is_undecided and stays_down):
        return untested(MASKED, {}, gaps[0].unchecked) if gaps else None
    what = "one of them kept the run from reading its data back after all its faults"
    if stays_down and last_repairs:
        what += "; the hook repair did not help"
    elif stays_down:
        what += "; a hook repair(node) can get a node past it (docs/search.md#repair-a-node)"
    return untested(MASKED, {}, what)
