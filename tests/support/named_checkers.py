"""Results of checkers for tests that give only a checker's name and its verdict."""

from collections.abc import Mapping
from typing import Any

from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.migration.traits import migrated_traits


def with_traits(checkers: Mapping[str, Mapping[str, Any]]) -> dict[str, CheckerResult]:
    """Return `checkers` with the traits that the checkers of these names declare."""
    completed = {name: dict(checker) for name, checker in checkers.items()}
    for name, checker in completed.items():
        if traits := migrated_traits(name, checker):
            checker["traits"] = traits
    return {name: CheckerResult(**checker) for name, checker in completed.items()}
