"""One file of accepted causes lets safe databases pass, and hides no unsafe setting."""

from pathlib import Path

import pytest

import reprise

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("systems")]

KNOWN = Path(__file__).parents[2] / "examples" / "systems" / "known-weaknesses.txt"
OPTIONS = {"redis": {"aof_load_truncated": "no"}, "postgresql": {"empty_lock_file": "keep"}}
"""With these, the servers refuse to start wherever they would otherwise be helped along."""
REFUSALS = {
    "redis": ["arm-disk n1 power during write *.incr.aof 1", "await-crash"],
    "postgresql": [
        *("power n1", "arm-disk n1 kill before write *postmaster.pid 1"),
        *("restore n1", "await-crash"),
    ],
}
"""Steps that tear the log of Redis, and leave the lock file of PostgreSQL empty."""


@pytest.fixture(autouse=True)
def _server(require, system):
    require(system, "is tested")


def search(system, store, **options):
    steps = ["await-writes 20", *REFUSALS[system], "restore n1", "await-calm"]
    # One power loss may happen to keep all that was not synced.
    steps += ["await-writes 20", "power n1", "restore n1", "await-calm"] * 3
    return reprise.search(
        "set",
        system=system,
        world="sim",
        seed=0,
        seeds=1,
        jobs=1,
        rate=100,
        time_limit_s=0.5,
        faults=[{"f": "episode", "when": {"kind": "at", "time_s": 0.1}, "value": {"steps": steps}}],
        options=options | OPTIONS[system],
        accept=KNOWN,
        store=store,
    ).data


@pytest.mark.parametrize("system", OPTIONS)
def test_a_known_refusal_to_start_is_accepted_and_repaired(system, tmp_path):
    """Power losses may leave zeros."""
    found = search(system, tmp_path)

    assert found["valid"] is True
    assert found["zeros"]
    assert found["accepted"]
    assert found["facts"]["nodes_repaired"] > 0


@pytest.mark.parametrize(
    ("system", "unsafe"),
    [("redis", {"appendfsync": "everysec"}), ("postgresql", {"synchronous_commit": "off"})],
)
def test_an_unsafe_setting_fails_with_the_same_file(system, unsafe, tmp_path):
    """Its cause is wrong data after a fault."""
    found = search(system, tmp_path, **unsafe)

    assert found["valid"] is False
    assert any("; after: " in entry for cause in found["causes"] for entry in cause["entries"])
