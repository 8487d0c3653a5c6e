"""Episodes find planted bugs of a store with a primary and backups, in simulation."""

from functools import partial

import pytest

import reprise
from benchmarks.primary_backup import SOURCE, built

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.mark.long("bugs")
@pytest.mark.parametrize(
    ("kind", "bug"),
    [
        ("lagging_followers", "clean-stop-removes-log"),
        ("failing_maintenance", "checkpoint-error-is-ignored"),
    ],
)
def test_an_episode_fails_only_the_store_with_its_bug(tmp_path, kind, bug):
    """Most seeds show it; which ones depends on the compiler."""
    correct = {"program": str(built(tmp_path))}
    run = partial(
        reprise.run,
        "set",
        system=str(SOURCE / "system.py"),
        world="sim",
        nemesis=["episodes"],
        drawn={"episodes": [kind], "waiting_rate": 20.0},
        time_limit_s=0.7,
        rate=60.0,
        store=tmp_path / "store",
    )
    wrong = {**correct, "bug": bug}

    failing = next(seed for seed in range(1, 9) if run(seed=seed, options=wrong).valid is False)

    assert run(seed=failing, options=correct).valid is True
