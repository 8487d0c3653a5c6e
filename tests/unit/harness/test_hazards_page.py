"""The head of `cluster.reference.encryption` has every hazard, each in the right list."""

import re

from reprise.cluster.reference import encryption
from reprise.cluster.reference.bugs.catalogue import CATALOGUE


def test_every_hazard_is_shown_or_explained():
    """HZ-1 to HZ-28 without HZ-5, which the design does not have; those with a repair are exactly
    those that can be planted.
    """
    repaired, explained = encryption.__doc__.split("cannot occur here")
    rows = [re.findall(r"^\* (HZ-\w+):", part, re.MULTILINE) for part in (repaired, explained)]

    assert set(rows[0]) == {bug for bug in CATALOGUE if bug.startswith("HZ-")}
    numbers = [int(re.sub(r"\D", "", name)) for name in (*rows[0], *rows[1])]
    assert set(numbers) == set(range(1, 29)) - {5}
