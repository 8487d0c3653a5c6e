"""A system must work before its first drawn fault, or its run says so."""

import pytest

import reprise

pytestmark = [pytest.mark.real, pytest.mark.slow]

SYSTEM = """
import asyncio
from reprise import Fail, System

jobs, calls = [], []

class Client:
    async def submit(self, job):
        calls.append(job)
        {submit}
        jobs.append(job)

    async def effects(self):
        return {effects}

class Shop(System):
    faults = ["kill"]
    timeout_s = 0.5
    recovery_timeout_s = 3
    settle_s = 0.5

    def command(self, node):
        return ["sleep", "1000"]

    def ready(self, node):
        pass

    def client(self, node):
        return Client()
"""


def run(folder, submit, effects="[*jobs]", nemesis="episodes", time_limit_s=4):
    system = folder / "shop.py"
    system.write_text(SYSTEM.format(submit=submit, effects=effects))
    load = {"time_limit_s": time_limit_s, "concurrency": 2, "rate": 20.0, "seed": 1}
    return reprise.run(
        "jobs", system=str(system), store=folder, world="sim", nemesis=[nemesis], **load
    )


@pytest.mark.parametrize(
    ("submit", "words"),
    [
        ("await asyncio.sleep(0.7)", "took longer than 0.5 s; try -o timeout_s=2"),
        ("raise Fail('no such table')", "no such table; check the client"),
    ],
)
def test_an_operation_without_an_answer_leaves_the_run_unknown(submit, words, tmp_path):
    """Reads work all the time. That writes fail in the end too is no failure to recover."""
    result = run(tmp_path, submit)

    assert result.valid == "unknown"
    assert "before any fault, `submit` got no answer" in result.findings[0]["what"]
    assert words in result.findings[0]["what"]
    assert result.facts["kills"] == 0


def test_an_operation_that_hangs_in_a_short_run_keeps_a_search_from_passing(tmp_path):
    """The load ends before the recovery timeout, but a longer one would not help."""
    result = run(tmp_path, "await asyncio.sleep(1000)", nemesis="kill", time_limit_s=2)

    assert (result.valid, result.findings[0]["blocks_pass"]) == ("unknown", True)


def test_wrong_data_is_a_finding_although_an_operation_has_never_worked(tmp_path):
    """The shop shows a job that nobody has submitted."""
    assert run(tmp_path, "raise Fail('no such table')", effects="[-7]").valid is False


def test_faults_wait_for_an_operation_that_works_late(tmp_path):
    """The first writes fail for longer than a run warms up."""
    result = run(tmp_path, "if len(calls) < 15: raise Fail('warming up')")

    assert result.valid is True
    assert result.facts["kills"] > 0


def test_the_reader_of_a_single_node_waits_for_slow_reads(tmp_path):
    """They take half of `timeout_s`, and only that reader makes any under load."""
    system = tmp_path / "shop.py"
    as_set = SYSTEM.replace("submit(", "add(").replace("effects(", "elements(")
    system.write_text(as_set.format(submit="pass", effects="await asyncio.sleep(0.25, [*jobs])"))
    load = {"time_limit_s": 2, "concurrency": 2, "rate": 20.0, "seed": 1}

    result = reprise.run(
        "set", system=str(system), store=tmp_path, world="sim", nemesis=["episodes"], **load
    )

    assert result.valid is True
