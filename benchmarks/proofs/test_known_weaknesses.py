"""One file of accepted causes lets safe databases pass, and hides no unsafe setting."""

from pathlib import Path

import pytest

import reprise

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.timeout(420),
    pytest.mark.long("systems"),
]

KNOWN = Path(__file__).parents[2] / "examples" / "systems" / "known-weaknesses.txt"
OPTIONS = {"redis": {"aof_load_truncated": "no"}, "postgresql": {"empty_lock_file": "keep"}}
"""With these, the servers refuse to start wherever they would otherwise be helped along."""


def search(system, store, **options):
    options |= OPTIONS[system]
    found = reprise.search(
        system=system, budget="5m", jobs=2, options=options, accept=KNOWN, store=store
    ).data
    print({name: found[name] for name in ("seeds", "wall_s", "accepted", "causes")})
    return found


@pytest.mark.parametrize("system", OPTIONS)
def test_five_minutes_with_safe_settings_pass(system, tmp_path):
    """Power losses may leave zeros."""
    found = search(system, tmp_path)

    assert found["valid"] is True
    assert found["zeros"]
    assert found["facts"]["power_losses"] > 0


@pytest.mark.parametrize(
    ("system", "unsafe"),
    [("redis", {"appendfsync": "everysec"}), ("postgresql", {"synchronous_commit": "off"})],
)
def test_an_unsafe_setting_fails_with_the_same_file(system, unsafe, tmp_path):
    """Its cause is wrong data after a fault."""
    found = search(system, tmp_path, **unsafe)

    assert found["valid"] is False
    assert any("; after: " in entry for cause in found["causes"] for entry in cause["entries"])
