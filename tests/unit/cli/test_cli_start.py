"""Start time: a command does not import what it does not need."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

HEAVY = ("apsw", "asyncio", "jinja2", "matplotlib", "numpy", "pandas", "rich")


@pytest.mark.slow
@pytest.mark.parametrize("arguments", [["--help"], ["--version"], ["run", "--help"], ["nonsense"]])
def test_heavy_modules_stay_out(arguments: list[str]) -> None:
    """Help, version and refusals load neither engine, template, table nor plot."""
    script = (
        "import sys\nfrom reprise.commands.cli import main\nmain(sys.argv[1:])\n"
        f"print('LOADED', [name for name in {HEAVY!r} if name in sys.modules])"
    )
    command = [sys.executable, "-c", script, *arguments]
    run = subprocess.run(command, capture_output=True, text=True, check=True)

    assert run.stdout.splitlines()[-1] == "LOADED []"


@pytest.mark.slow
def test_a_simulated_run_loads_no_frames_and_no_plots(tmp_path: Path) -> None:
    """Reports are made without the extra ``analysis``."""
    script = (
        "import sys\nfrom reprise.commands.cli import main\nstatus = main(sys.argv[1:])\n"
        "heavy = ('dask', 'flask', 'matplotlib', 'pandas', 'pyarrow')\n"
        "print('LOADED', status, [name for name in heavy if name in sys.modules])"
    )
    command = [sys.executable, "-c", script, "run", "set", "--seed", "1", "--store", str(tmp_path)]
    run = subprocess.run(command, capture_output=True, text=True, check=True)

    assert run.stdout.splitlines()[-1] == "LOADED 0 []"


@pytest.mark.slow
def test_the_help_of_small_commands_loads_neither_scenarios_nor_the_store() -> None:
    """These two would nearly double its time."""
    script = (
        "import sys\nfrom reprise.commands.cli import main\n"
        "for name in 'inspect lint replay report serve shrink'.split(): main([name, '--help'])\n"
        "print('LOADED', {'reprise.harness.scenario', 'reprise.harness.store'} & set(sys.modules))"
    )
    run = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)

    assert run.stdout.splitlines()[-1] == "LOADED set()"
