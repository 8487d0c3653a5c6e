"""The worlds see whom nodes talk to, and when they are dead."""

from __future__ import annotations

import pytest

import reprise
from reprise.harness.checkers.run.crash_facts import kinds_without_effect
from reprise.harness.store import RunFolder

pytestmark = [pytest.mark.real, pytest.mark.slow]

SYSTEM = '''
import reprise

SCRIPT = """
echo "12:00:00 started" >>messages
[ $0 = n1 ] && echo hello >/dev/udp/n2/9
echo >../ready
while [ $0 = n2 ]; do echo 12:00:01 alive >>messages; sleep 0.1; done
exec sleep 1000
"""


class Client:
    values = {}

    async def read(self, key):
        return self.values.get(key)

    async def write(self, key, value):
        self.values[key] = value


class Careless(reprise.System):
    nodes = 3

    def command(self, node):
        (node.folder / "ready").unlink(missing_ok=True)
        return ["bash", "-c", SCRIPT, node.name]

    async def ready(self, node):
        (node.folder / "ready").stat()

    async def client(self, node):
        return Client()
'''
STEPS = [
    *("cut n2", "restore n2", "cut n3", "restore n3"),
    *("fail-disk n2 full '*'", "await-error"),
    *("fail-disk n3 eio '*'", "power all", "sleep 400", "restore all", "await-writes 9"),
]


def results_of(folder, world, steps=STEPS, **options):
    (folder / "careless.py").write_text(SYSTEM)
    episode = {"f": "episode", "value": {"steps": steps}, "when": {"kind": "at", "time_s": 0.3}}
    load = {"time_limit_s": 2, "rate": 50, "seed": 1, "faults": [episode], "options": options}
    system = str(folder / "careless.py")
    result = reprise.run("register", system=system, world=world, store=folder / "store", **load)
    return RunFolder(result.folder).read_results()


@pytest.mark.long("runs", gate=["sim"])
@pytest.mark.parametrize("world", ["local", "sim"])
def test_faults_that_reach_nothing_earn_no_pass(tmp_path, world):
    """The client asks no node, and only n1 and n2 talk."""
    results = results_of(tmp_path, world)

    reasons = {found["checker"]: found["what"] for found in results.evidence}
    assert (results.valid, reasons.keys()) == ("unknown", {"replies"})
    assert results.facts["faults"]["cut"] == results.facts["faults"]["disk-full"] == 1
    assert results.facts["faults_without_effect"] == {"cut": 1, "disk-eio": 1}


def test_a_partition_that_cuts_no_link_has_no_effect(tmp_path):
    """No node is left on the other side."""
    results = results_of(tmp_path, "sim", ["cut all"])

    assert results.facts["faults_without_effect"] == {"cut": 1}
    assert kinds_without_effect(results.facts) == ["partition"]
