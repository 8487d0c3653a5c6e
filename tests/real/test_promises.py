"""Watches, locks, accounts and registers with stale reads, on a simulated system in TOML with a
client program.
"""

from __future__ import annotations

from pathlib import Path

import pytest

import reprise

pytestmark = [pytest.mark.real, pytest.mark.slow]

SYSTEM = str(Path(__file__).parents[1] / "support" / "promising" / "store.toml")
POWER_LOSS = {
    "f": "power-loss",
    "when": {"kind": "at", "time_s": 0.6},
    "targets": ["all"],
    "value": {"duration_ns": 50_000_000},
}
SMALL = {"time_limit_s": 1.2, "rate": 60.0, "concurrency": 2, "faults": [POWER_LOSS]}
PLANTED = {
    "watch": ("deletes-not-replayed", "watch", "missed the delete"),
    "lock": ("tokens-not-replayed", "fenced-lock", "token 1 was granted 2 times"),
    "bank": ("credit-not-synced", "bank", "less than expected"),
    "register": ("writes-not-synced", "registers", ""),
}
"""Workload -> its bug, the checker that finds it, and words of a finding."""


def simulated(workload: str, store: Path, seed: int = 1, **options: object) -> reprise.Result:
    more = {"seed": seed, "store": store, "options": options, **SMALL}
    return reprise.run(workload, system=SYSTEM, world="sim", **more)


@pytest.mark.long("bugs")
@pytest.mark.parametrize("workload", ["watch", "register"])
def test_the_correct_store_passes(workload, tmp_path) -> None:
    """It goes through a power loss; benchmarks/planted_promises.py has the other workloads."""
    result = simulated(workload, tmp_path)

    assert result, result.findings
    assert result.data["checkers"][PLANTED[workload][1]]["valid"] is True


@pytest.mark.long("bugs", gate=["register"])
@pytest.mark.parametrize("workload", PLANTED)
def test_the_planted_bug_is_found(workload, tmp_path) -> None:
    """The checker of the workload reports it."""
    bug, checker, words = PLANTED[workload]

    runs = (simulated(workload, tmp_path, seed, bug=bug) for seed in range(1, 11))
    verdict = next(run for run in runs if run.valid is False).data["checkers"][checker]

    assert verdict["valid"] is False
    assert any(words in found["what"] for found in verdict["evidence"])
