"""The default search, replay and shrink of a system whose bug is in a further service."""

from __future__ import annotations

import pytest

import reprise
from tests.real.test_services import files  # noqa: F401 - a fixture

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("proofs")]

SEARCH = {"world": "sim", "seed": 0, "seeds": 1, "jobs": 1}


def test_a_store_that_does_not_sync_is_found_behind_its_fronts(files):  # noqa: F811 - the fixture
    """No fault of the own nodes can show it. The run is replayed, and shrinks to the store."""
    given = files("fronts.py")

    found = reprise.search("set", options={"sync": "no"}, **{**given, **SEARCH})

    assert found.valid is False
    assert found.data["services"] == {"store": ""}
    assert reprise.replay(found, store=given["store"])
    assert reprise.shrink(found, store=given["store"], budget="1h", jobs=1)
    assert "store-1" in (found.folder / "shrunk" / "scenario.toml").read_text()


def test_a_store_that_syncs_passes(files):  # noqa: F811 - the fixture
    """With the same seed."""
    assert reprise.search("set", **{**files("fronts.py"), **SEARCH}).valid is True
