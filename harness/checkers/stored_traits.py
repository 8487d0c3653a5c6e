"""Write the `Traits` of a checker into the results of a run, and read them back.

Traits are what a checker declares about itself, such as the kind of guarantee that it checks and
the lines that it prints for a pass. With them, reports and searches can interpret a stored run
without its checkers.
"""

from contextlib import suppress
from functools import cache
from typing import Any, Final

import msgspec

from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.checkers.traits import DEFAULT_TRAITS, Traits

_OF_OWN_VERDICTS: Final = {
    "harness": Traits(promise="none", time_may_settle=False),
    "stimuli": Traits(promise="none"),
}
"""The harness gives these two verdicts itself, so no checker declares their traits."""


def stored_traits(name: str, result: CheckerResult) -> Traits:
    """Return the traits of the checker that has this `name` and `result` in ``results.json``."""
    if result.traits:
        with suppress(msgspec.ValidationError):
            return msgspec.convert(result.traits, Traits)
    return _OF_OWN_VERDICTS.get(name, DEFAULT_TRAITS)


@cache
def as_stored(traits: Traits) -> dict[str, Any]:
    """Return `traits` as results hold them. Every seed of a search has the same ones."""
    return msgspec.json.decode(msgspec.json.encode(traits), type=dict[str, Any])
