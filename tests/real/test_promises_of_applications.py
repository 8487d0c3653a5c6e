"""Promises through the commands, with the files of docs/test-an-application.md."""

import json
import subprocess
import sys

import pytest
from page_commands import ROOT, files_of

pytestmark = [pytest.mark.slow, pytest.mark.real]

SYSTEM = """
import shop_system
from reprise import Fail

class Client(shop_system.Client):
    def order(self, number, amount):
        try:
            super().order(number, amount)
        except Exception:
            {handler}

class Named(shop_system.Shop):
    workloads = ["./amounts.py"]
    timeout_s = 0.5

    def client(self, node):
        return Client(node)
"""
TWO_ARGUMENTS = """
from reprise import Workload, repeat

def workload(options):
    load = repeat({"f": "order", "value": [1, 2]})
    return Workload(name="two", generator=load, final_generator={"f": "total"})
"""
SHORT = "--system ./shop_system.py --world sim --nemesis none --time-limit 1 --rate 20 --seed 1"


@pytest.fixture
def reprise(tmp_path):
    for name, text in files_of(ROOT / "docs/test-an-application.md").items():
        (tmp_path / name).write_text(text)

    def run(words):
        command = [
            sys.executable,
            "-P",
            "-m",
            "reprise.commands.cli",
            *words.split(),
            "--json",
            "--quiet",
        ]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.stdout, done.stderr
        return done.returncode, json.loads(done.stdout.splitlines()[-1])

    return run


@pytest.mark.long("runs", gate=["raise Fail('lost')-False-False"])
@pytest.mark.parametrize(
    ("handler", "of_jobs", "of_promise"),
    [
        ("raise", True, True),
        ("pass", False, False),
        ("raise Fail('lost')", False, False),
        ("super().order(number, amount)", False, "unknown"),
    ],
)
def test_lint_checks_jobs_and_named_promises(reprise, tmp_path, handler, of_jobs, of_promise):
    """Only `effects` can show that a retry took effect twice."""
    (tmp_path / "named.py").write_text(SYSTEM.format(handler=handler))

    _, found = reprise("lint --system ./named.py")

    assert found["methods"]["submit"]["valid"] == of_jobs
    assert found["methods"]["order"]["valid"] == of_promise


@pytest.mark.long("runs")
def test_a_joint_run_with_a_promise_replays_without_its_file(reprise, tmp_path):
    """The two share a table, so each finds data that it has not written."""
    code, found = reprise(f"run jobs+./amounts.py {SHORT}")
    (tmp_path / "amounts.py").unlink()

    assert code == 1
    assert {finding["workload"] for finding in found["evidence"]} == {"jobs", "./amounts.py"}
    assert reprise("replay store/latest")[0] == 0


@pytest.mark.long("runs")
def test_a_list_is_spread_over_the_parameters_of_a_method(reprise, tmp_path):
    """That is how a workload without a promise gives several arguments."""
    (tmp_path / "two.py").write_text(TWO_ARGUMENTS)

    _, found = reprise(f"run ./two.py {SHORT}")

    assert found["facts"]["operations"]["order"]["ok_fraction"] == 1
