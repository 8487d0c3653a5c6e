"""A system, a workload and a nemesis that import modules beside them, through the commands."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
FILES = {
    "mydb.py": """
import sys
from reprise import System
from settings import PORT, SERVER

class MyDb(System):
    port = PORT

    def command(self, node):
        return [sys.executable, SERVER, node.address, node.port, node.data]

    def client(self, node):
        from wire.client import Client
        return Client(node)
""",
    "settings.py": f"PORT, SERVER = 7000, {str(ROOT / 'commands/templates/server.py')!r}",
    "wire/__init__.py": "",
    "wire/client.py": "from reprise.commands.templates.system import Client",
    "load/mine.py": "from parts import workload",
    "load/parts.py": """
from reprise import Workload, repeat

def workload(options):
    read = {"f": "read", "value": "key"}
    return Workload(name="mine", generator=repeat(read), final_generator=read, checkers=())
""",
    "faults/mine.py": """
def nemesis(options):
    from chosen import NEMESES
    return NEMESES["kill"](options)
""",
    "faults/chosen.py": "from reprise.nemesis.catalogue import NEMESES",
}


@pytest.mark.long("runs")
@pytest.mark.parametrize(
    "words",
    [
        "search register --world sim --seeds 2 --jobs 2 --nemesis none",
        "run ./load/mine.py --world sim --nemesis ./faults/mine.py",
        "run register --world local --nemesis none",
    ],
)
def test_files_import_their_neighbours_wherever_they_are_loaded(tmp_path, require, words):
    """That is also in the simulator's process of the clients, and in the workers of a search."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    command = [sys.executable, "-P", str(ROOT / "commands/cli/__main__.py"), *words.split()]
    command += ["--system", "./mydb.py", "--time-limit", "1", "--rate", "10", "--json"]

    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert done.returncode in (0, 2), done.stderr
    run = json.loads(done.stdout.splitlines()[-1])["run"]
    history = Path(tmp_path, run, "history.jsonl").read_text()
    assert '"type":"ok"' in history
