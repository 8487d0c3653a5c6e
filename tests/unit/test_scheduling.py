"""The order in which the workers of this suite get their files."""

from scheduling import next_scope, scope_of

UNIT, REAL = "tests/unit/test_one.py", "tests/real/test_one.py"


def test_one_worker_computes_and_the_others_run_processes() -> None:
    """The order in which the files wait does not change that."""
    assert next_scope({REAL: 2, UNIT: 1}, running=["containers", "hosts"]) == UNIT
    assert next_scope({UNIT: 2, REAL: 1}, running=["containers", "tests/test_tidy.py"]) == REAL


def test_the_longest_of_a_kind_comes_first() -> None:
    """The suite would wait for it otherwise."""
    assert next_scope({REAL: 1, "containers": 2}, running=[UNIT]) == "containers"


def test_a_worker_takes_the_other_kind_when_its_own_is_done() -> None:
    """No worker is idle while a file waits."""
    assert next_scope({REAL: 1}, running=[]) == REAL
    assert next_scope({UNIT: 1}, running=["tests/test_tidy.py"]) == UNIT


def test_the_tests_of_a_very_long_file_are_spread():
    """Those that share runs or containers stay together."""
    seeds = "tests/power/test_many_seeds.py::test_"

    assert scope_of(f"{UNIT}::test_a") == scope_of(f"{UNIT}::test_b")
    assert scope_of(f"{seeds}a") != scope_of(f"{seeds}b")
    assert scope_of(f"{seeds}every_clean_seed") == scope_of(f"{seeds}every_crash_point")
    assert scope_of("tests/real/test_interrupts.py::test_a[docker]") == "containers"
