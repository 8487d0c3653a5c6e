"""The worker of docs/test-an-application.md is a system, although it has no port."""

import re
import sys
from pathlib import Path

import pytest

import reprise

pytestmark = [pytest.mark.real, pytest.mark.slow]

PAGE = Path(__file__).parents[2] / "docs" / "test-an-application.md"
WORKER = """
import sys, time, redis

db = redis.from_url(f"redis://{sys.argv[2]}", socket_timeout=2)
while True:
    if not db.lmove("waiting", "done"):
        time.sleep(0.1)
"""
REFUSED = """
import time
from reprise import Fail, System

added, began = [], []

class Client:
    async def add(self, element):
        await self.elements()
        added.append(element)

    async def elements(self):
        began.append(time.monotonic())
        if began[-1] > began[0] + 0.5:
            raise Fail("the queue is full")
        return [*added]

class Mailer(System):
    services = {"db": "redis"}
    recovery_timeout_s = 2
    failover_timeout_s = final_timeout_s = 1

    def command(self, node):
        return ["sleep", "1000"]

    def client(self, node):
        return Client()
"""


@pytest.mark.long("runs")
def test_the_clients_of_a_worker_talk_to_its_queue(tmp_path, require):
    """It moves each job in one step, so its kills lose nothing."""
    require("namespaces", "isolates the nodes")
    require("redis", "is the queue")
    [shown] = re.findall(r"(?s)```python\n(import redis\n.*?)```", PAGE.read_text())
    (tmp_path / "worker.py").write_text(WORKER)
    command = f"{sys.executable!r}, '{tmp_path}/worker.py'"
    system = tmp_path / "mailer.py"
    system.write_text("from reprise import System\n" + shown.replace('"my-worker"', command))

    result = reprise.run("jobs", system=str(system), nemesis=["kill"], time_limit_s=2, seed=0)

    assert result.valid is True


def test_a_worker_is_not_blamed_for_clients_that_its_queue_refuses(tmp_path, require):
    """The client fails for good after half a second, while the worker is restarted."""
    require("redis", "is the queue")
    system = tmp_path / "mailer.py"
    system.write_text(REFUSED)
    steps = ["await-writes 3", "kill n1", "restore n1", "sleep 700", "await-calm"]
    faults = [{"f": "episode", "when": {"kind": "at", "time_s": 0.1}, "value": {"steps": steps}}]

    result = reprise.run(
        "set", system=str(system), store=tmp_path, world="sim", time_limit_s=1, faults=faults
    )

    words = " ".join(finding["what"] for finding in result.findings)
    assert "no node took a write" in words
    assert "n1 served no client" not in words
