"""Tests of the simulation with many seeds in place of a few, and those that say something only of
many.
"""

from collections import Counter

import pytest

from reprise.cluster.reference.node.crash_points import CATALOGUE, SEGMENT_POINTS
from tests.determinism.test_fingerprints import test_a_seed_is_the_same_in_three_processes
from tests.power.test_appendix_a import (
    test_concurrent_registrations_halt_nothing,
    test_equal_epoch_replays_change_nothing,
    test_rollbacks_and_collisions_halt_every_replica,
)
from tests.power.test_appendix_versions import test_the_hazard_loses_acknowledged_writes
from tests.power.test_bad_surroundings import (
    test_bad_links_and_wrong_clocks_change_nothing,
    test_failing_disks_of_a_minority_lose_nothing,
)
from tests.power.test_clean_seeds import (
    found,
    test_every_clean_seed_is_valid,
    test_most_seeds_replay_a_registration_and_many_lose_power,
)
from tests.power.test_crashes_anywhere import crash
from tests.power.test_disk_images import (
    test_every_image_of_a_life_cycle_of_data_keys_starts,
    test_every_image_starts,
)
from tests.power.test_fault_model import test_every_row_of_the_fault_model_has_its_right_answer
from tests.power.test_planted_kv_bugs import test_the_same_seeds_are_valid_without_a_mistake
from tests.power.test_two_crashes import test_all_schedules_of_a_small_scope_are_survived
from tests.property.raft.test_membership_random import (
    test_random_changes_of_members_keep_every_invariant,
)
from tests.property.test_printed_figures import (
    test_the_figures_of_a_system_equal_naive_counts,
    test_the_figures_of_the_cluster_equal_naive_counts,
)
from tests.real.test_cuts_of_ext4 import ext4, test_the_model_can_leave_what_ext4_leaves
from tests.real.test_newer_calls_beside_ext4 import (
    loop,
    test_ext4_keeps_what_the_recording_calls_durable,
)
from tests.unit.nemesis.test_membership_nemesis import test_random_changes_break_no_promise
from tests.unit.storage.conftest import deadly, left_open
from tests.unit.storage.test_sqlite_crashes import (
    test_crashes_inside_callbacks_lose_nothing,
)
from tests.unit.systems.test_busy_stores import (
    test_a_store_that_refuses_one_request_in_ten_passes,
)
from tests.unit.systems.test_one_lie import (
    shop,
    test_a_lie_is_caught_unless_a_correct_store_could_have_told_it,
    test_no_search_passes_a_lie_about_one_kind_of_operation,
)
from tests.unit.systems.test_promise_model import (
    test_a_long_history_of_one_register_is_decided,
    test_a_users_register_agrees_with_the_shipped_checker,
)

# Some compute for minutes, and get only a quarter of a core beside tests with real nodes.
pytestmark = [pytest.mark.long("seeds"), pytest.mark.timeout(3600)]


@pytest.fixture(scope="module")
def thorough():
    """Let the tests that are imported above take many seeds."""
    return True


def test_every_crash_point_is_hit(found):
    """Each of the catalogue, at a rate of five times per thousand seeds at least, the halt's own
    point included.

    Those of changes of membership need such changes; `test_membership_nemesis` and the examples
    have them.
    """
    expected = {point for point in CATALOGUE | SEGMENT_POINTS if not point.startswith("join.")}
    assert set(found["crash_points_hit"]) == expected
    assert found["below_minimum"] == []


@pytest.mark.parametrize("workload", ["registry", "register", "set"])
def test_deaths_at_any_operation_lose_nothing(workload, monkeypatch):
    """Sixty seeds: none is invalid, most have proved something, and every kind of operation was a
    last one.
    """
    deaths: Counter[str] = Counter()
    facts: Counter[str] = Counter()
    passed = 0
    for seed in range(60):
        results, died = crash(workload, seed, monkeypatch)
        assert results.valid is not False, (seed, results.evidence[:2])
        passed += results.valid is True
        deaths += died
        facts["installs"] += results.facts["installs"]
        facts["snapshots"] += results.facts["snapshots"]

    assert passed > 40
    assert set(deaths) == {
        "fsync",
        "fsync_dir",
        "mkdir",
        "open",
        "read",
        "rename",
        "rmdir",
        "truncate",
        "unlink",
        "write",
    }
    assert facts["installs"] > 50
    assert facts["snapshots"] > 500
