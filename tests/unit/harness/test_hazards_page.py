"""docs/data-keys.md has every hazard, each in the right table."""

import re
from pathlib import Path

from cluster.reference.bugs.catalogue import CATALOGUE

PAGE = Path(__file__).parents[3] / "docs/data-keys.md"


def test_every_hazard_is_shown_or_explained():
    """HZ-1 to HZ-28 without HZ-5, which the design does not have; shown are exactly those that can
    be planted.
    """
    shown, explained = PAGE.read_text().split("## Not shown")
    rows = [re.findall(r"^\| (HZ-\w+) \|", part, re.MULTILINE) for part in (shown, explained)]

    assert set(rows[0]) == {bug for bug in CATALOGUE if bug.startswith("HZ-")}
    numbers = [int(re.sub(r"\D", "", name)) for name in (*rows[0], *rows[1])]
    assert set(numbers) == set(range(1, 29)) - {5}
