"""How long each test has taken, as ``./reprise test --store-durations`` has recorded it."""

import json
from functools import cache
from pathlib import Path

FILE = "tests/durations.json"


@cache
def recorded(root: Path) -> dict[str, float]:
    """Return the seconds by the id of a test, for the checkout `root`."""
    file = root / FILE
    return json.loads(file.read_text()) if file.exists() else {}


def round_recorded(root: Path) -> None:
    """Drop the digits that are noise. They would make up a third of the file."""
    file = root / FILE
    rounded = {test: round(seconds, 3) for test, seconds in json.loads(file.read_text()).items()}
    file.write_text(json.dumps(rounded, indent=0, sort_keys=True) + "\n")
