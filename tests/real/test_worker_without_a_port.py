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
