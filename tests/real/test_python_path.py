"""Programs under test get the user's PYTHONPATH from the script `reprise`, which must not import
from it itself.
"""

import os
import subprocess
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow]

SCRIPT = Path(__file__).parents[2] / "reprise"
PLAN = """
name = "plan"

[[entries]]
name = "a"
run = "scenario.toml"
budget = "5m"
"""
SCENARIO = """
workload = "register"
system = "./mydb.py"
nemesis = ["none"]
time_limit_s = 0.5
"""
LIBRARY = """
def write(data):
    for name in "abc":
        with open(f"{data}/{name}", "w") as file:
            file.write(name)
        print(name, flush=True)
"""
SEARCH = "search register --system ./mydb.py --nemesis none --time-limit 0.5 --seeds 2 --jobs 2"
COMMANDS = {
    "local": ["run", "--scenario", "scenario.toml", "--world", "local"],
    "sim": ["run", "--scenario", "scenario.toml", "--world", "sim"],
    "search": SEARCH.split(),
    "night": ["nightly", "plan.toml"],
    "explore": [
        *(
            "explore",
            "--only",
            "kills",
            "--run",
            "python3 -c 'import theirs; theirs.write(\"{data}\")'",
        ),
        *("--check", "python3 -c 'import theirs' && ! grep -rqav '^[abc]*$' {data}"),
    ],
}


@pytest.mark.long("runs")
@pytest.mark.parametrize("command", COMMANDS)
def test_a_program_imports_from_the_python_path_of_the_user(command, tmp_path, require):
    """That folder also has packages with the names of ours, and of one of our libraries."""
    require("fuse", "mounts the disks")
    require("namespaces", "isolates the nodes")
    library = tmp_path / "library"
    for name in ("cluster", "harness", "msgspec"):
        (library / name).mkdir(parents=True)
        (library / name / "__init__.py").write_text("raise SystemExit('a stranger')")
    (library / "theirs.py").write_text(LIBRARY)
    (tmp_path / "scenario.toml").write_text(SCENARIO)
    (tmp_path / "plan.toml").write_text(PLAN)

    def reprise(*words: str) -> None:
        variables = {**os.environ, "PYTHONPATH": str(library)}
        done = subprocess.run(
            [SCRIPT, *words],
            cwd=tmp_path,
            env=variables,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr

    reprise("new", "system", "mydb")
    server = tmp_path / "mydb_server.py"
    server.write_text(f"import theirs\n{server.read_text()}")
    reprise(*COMMANDS[command])
