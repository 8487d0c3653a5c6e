"""Combine the built-in checkers of a run with those that the user has added.

Results list checkers by name, and a user cannot know which names are taken. So no checker replaces
another: the second of a name gets a number. This is also the one place where what a user's checker
returns is validated; all code behind it can rely on the types.
"""

from collections.abc import Collection, Iterable
from itertools import chain, count
from typing import Final

import msgspec

from reprise.harness.checkers.checker import Checker, Run, Verdict, check_safely
from reprise.harness.checkers.traits import DEFAULT_TRAITS, Traits, traits_of
from reprise.harness.checkers.user_verdicts import validated
from reprise.harness.errors import UserMistake

HARNESS: Final = "harness"
STIMULI: Final = "stimuli"
OWN: Final = (HARNESS, STIMULI)
"""Names of the harness's own verdicts among those of the checkers; they cannot earn a pass."""

"""Where the checkers of Reprise are; all others are of users."""


class Added:
    """A checker of a user, or a second one of ours, under a name that is free."""

    def __init__(self, checker: Checker, name: str) -> None:
        self.checker: Checker = checker.checker if isinstance(checker, Added) else checker
        self.name, self.traits = name, _declared_traits(self.checker)

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        return validated(check_safely(self.checker, run), self.name, run.nodes)


def compose_checkers(
    checkers: Iterable[Checker], reserved: Collection[str] = ()
) -> tuple[Checker, ...]:
    """Return all `checkers` in their order, each with a name of its own. Raises UserMistake.

    Ours keep their names. Those of users also avoid the `reserved` ones.
    """
    composed = [*map(_require_checker, checkers)]
    ours: dict[str, int] = {}
    for position, checker in enumerate(composed):
        if not is_user_defined(checker) and checker.name not in OWN:
            ours.setdefault(checker.name, position)
    taken = {*OWN, *reserved, *ours}
    for position, checker in enumerate(composed):
        if ours.get(checker.name) != position:
            composed[position] = Added(checker, free_name(checker.name, taken))
            taken.add(composed[position].name)
    return tuple(composed)


def free_name(name: str, taken: Collection[str]) -> str:
    """Return `name`, or the first of ``name (2)``, ``name (3)`` ... that is not `taken`."""
    numbered = (f"{name} ({number})" for number in count(2))
    return next(candidate for candidate in chain([name], numbered) if candidate not in taken)


def _require_checker(checker: Checker) -> Checker:
    """Return `checker`. Raises UserMistake if it is none."""
    name = getattr(checker, "name", None)
    if not (isinstance(name, str) and callable(getattr(checker, "check", None))):
        raise UserMistake(
            f"the workload's checker {getattr(checker, '__name__', type(checker).__name__)} "
            "needs a text as its name, and a method check(run)"
        )
    return checker


def is_user_defined(checker: Checker) -> bool:
    """Return whether `checker` comes from a file or a package of the user."""
    if isinstance(checker, Added):
        checker = checker.checker
    return not _is_ours(type(checker))


def _is_ours(kind: type) -> bool:
    return kind.__module__.startswith("reprise.")


def _declared_traits(checker: Checker) -> Traits:
    """Return the traits that the author of `checker` gave it. Raises UserMistake."""
    traits = traits_of(checker)
    # A subclass of one of ours may check more than that, for example the end of a history.
    bases = [base for base in type(checker).__mro__ if _is_ours(base)]
    if is_user_defined(checker) and any(traits is traits_of(base) for base in bases):
        return msgspec.structs.replace(DEFAULT_TRAITS, presumes=traits.presumes)
    try:
        return msgspec.convert(msgspec.structs.asdict(traits), Traits)
    except msgspec.ValidationError as error:
        raise UserMistake(
            f"the traits of the checker {checker.name!r}: {error}; see docs/python.md"
        ) from None
