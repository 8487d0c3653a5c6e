"""Which new symptoms a guard leaves to an open bug of the base."""

from types import SimpleNamespace

import pytest

from reprise.commands.campaign.guard.bug_checks import is_variant
from reprise.harness.checkers.signature import Cause
from reprise.harness.records.night_evidence import SeenCause

OPEN = Cause("isolation", "G1a")


def known(cause, beside=(), entry="one"):
    return SimpleNamespace(entry=entry, example=SeenCause(cause=cause, beside=beside))


@pytest.mark.parametrize(
    ("new", "expected"),
    [
        (known(Cause("isolation", "G1c"), (OPEN,)), True),
        (known(Cause("isolation", "G1c")), False),
        (known(Cause("isolation", "G1c"), (OPEN,), entry="two"), False),
        (known(Cause("errors", "exit"), (OPEN,)), False),
    ],
)
def test_a_variant_needs_the_same_run_and_the_same_checker(new, expected):
    """A frequent bug shows in almost every run, and must not excuse a node that now exits."""
    assert is_variant(new, known(OPEN)) is expected
