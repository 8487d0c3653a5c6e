"""A search passes only after every kind of fault, and with a control for each drawn setting."""

import json
from pathlib import Path

import pytest

from reprise.commands.cli.error_handling import run_command

pytestmark = [pytest.mark.real, pytest.mark.slow]

SUPPORT = Path(__file__).parents[1] / "support" / "every_workload"
SYSTEM = """
import runpy

base = runpy.run_path({store!r})["Store"]


class Mine(base):
    {body}
"""
LOGGING = """def command(self, node):
        logs = "import traceback\\ntry: [].pop()\\nexcept IndexError: traceback.print_exc()"
        python, *_ = command = super().command(node)
        return ["sh", "-c", f'{python} -S -c "{logs}"; exec "$@"', "sh", *command]"""


def search(tmp_path, capsys, body, *words):
    system = tmp_path / "mine.py"
    system.write_text(SYSTEM.format(store=str(SUPPORT / "store.py"), body=body))
    command = ["search", "set", "--system", str(system), "--world", "sim", "--seed", "1"]
    run_command([*command, *words, "--store", str(tmp_path / "store"), "--json", "--quiet"])
    return json.loads(capsys.readouterr().out.splitlines()[-1])


def test_one_seed_is_followed_by_the_kinds_of_fault_that_it_lacked(tmp_path, capsys):
    """No episode cuts clients off. The further run does not count as a seed."""
    body = 'faults = ("kill", "pause", "partition", "clients")'

    found = search(tmp_path, capsys, body, "--seeds", "1", "--time-limit", "1")

    assert (found["valid"], found["runs"]["begun"]) == (True, 1)
    assert found["facts"]["faults_struck"].keys() >= {"kill", "pause", "cut", "cut-clients"}


@pytest.mark.long("runs")
def test_a_setting_that_moves_the_records_off_the_disk_gets_its_own_control(tmp_path, capsys):
    """Only one of two seeds draws it."""
    body = 'draws = {"outside": ("", "add")}'
    words = ["--seeds", "4", "--nodes", "1", "--nemesis", "power", "--time-limit", "1.5"]

    found = search(tmp_path, capsys, body, *words, "-o", "interval_s=0.5")

    assert found["valid"] == "unknown"
    assert "the data is not on the disks" in str(found["evidence"])


@pytest.mark.long("runs")
def test_a_pass_counts_the_tracebacks_of_all_seeds_and_keeps_a_run(tmp_path, capsys):
    """Each start logs one."""
    words = ["--seeds", "2", "--nodes", "1", "--nemesis", "none", "--time-limit", "0.5"]

    found = search(tmp_path, capsys, LOGGING, *words)

    [(name, count)] = found["facts"]["survived_tracebacks"].items()
    assert (found["valid"], count) == (True, 2)
    assert "IndexError" in Path(found["traceback_runs"][name], "nodes/n1/node.log").read_text()
