"""Python programs in simulation, with and without ``.pyc`` files on the machine."""

import compileall

import pytest
from simulator_lab import ending_of, output, python, simulated

pytestmark = [pytest.mark.real, pytest.mark.slow]

IMPORTING = """
    import sys, time
    compiled = []
    sys.addaudithook(lambda event, given: event == "compile" and compiled.append(given[1]))
    sys.path.append(sys.argv[1])
    import answer
    print(answer.VALUE, len(compiled) if sys.argv[2] == "count" else time.monotonic_ns())
"""


async def start_twice(hosts, folder, shown):
    return [await output(hosts.hosts["n1"], python(IMPORTING, folder, shown)) for _ in range(2)]


@pytest.fixture(params=["none", "stale"])
def folder(request, tmp_path):
    if request.param == "stale":
        (tmp_path / "answer.py").write_text("VALUE = 1")
        compileall.compile_dir(tmp_path, quiet=1)
    (tmp_path / "answer.py").write_text("VALUE = 42")
    return tmp_path


def test_a_restart_compiles_nothing_again(folder):
    """The second start gets the bytecode of the first, and the user's folder stays as it was."""
    before = {path: path.stat().st_mtime_ns for path in folder.rglob("*")}

    assert simulated(start_twice, str(folder), "count") == ["42 1", "42 0"]
    assert {path: path.stat().st_mtime_ns for path in folder.rglob("*")} == before


def test_a_run_is_the_same_once_bytecode_exists(folder):
    """Timed calls and the clock do not show whether a module had to be compiled."""
    without = ending_of(start_twice, str(folder), "time")
    compileall.compile_dir(folder, quiet=1, force=True)
    with_bytecode = ending_of(start_twice, str(folder), "time")

    assert b"42 " in without.result
    assert (with_bytecode.fingerprint, with_bytecode.result) == (
        without.fingerprint,
        without.result,
    )
