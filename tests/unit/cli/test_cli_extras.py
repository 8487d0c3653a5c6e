"""A library that is missing is refused before the run, or done without; files of ``reprise new``
work.
"""

from __future__ import annotations

import re
import sys
import tomllib
from pathlib import Path

import pytest

import reprise
from reprise.commands.campaign import extras
from reprise.commands.campaign.nightly.plan import PlanContext, load_plan
from reprise.commands.campaign.project import extensions
from reprise.commands.campaign.subjects.reference.subject import USUAL
from reprise.commands.cli import main
from reprise.commands.cli.options import known
from reprise.harness import fetching
from reprise.harness.checkers.linearizable import compiled
from reprise.harness.store import RunFolder
from reprise.harness.user_files import load_module

ROOT = Path(__file__).parents[3]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]


@pytest.fixture
def bare(monkeypatch, tmp_path) -> None:
    """An installed package without extras, used in an empty folder."""
    monkeypatch.setattr(fetching, "is_installed", lambda _library: False)
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    monkeypatch.chdir(tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "extra"),
    [
        ("run lifecycle", "encryption"),
        ("run registry -o data_key=retired", "encryption"),
        ("run set --system mysql", "systems"),
        ("lint --system zookeeper", "systems"),
        ("search set --scheduler local", "distributed"),
        ("serve", "analysis"),
    ],
)
def test_a_missing_extra_is_refused_before_the_run(bare, capsys, words, extra) -> None:
    """One line names the command that installs it."""
    assert main(words.split()) == 254
    assert capsys.readouterr().err.endswith(f" 'reprise-harness[{extra}]'\n")
    assert not Path("store").exists()


@pytest.mark.slow
def test_without_the_cipher_the_main_job_runs_and_names_that_gap(bare, monkeypatch, capsys):
    """It says how to get the extra."""
    monkeypatch.setattr("reprise.commands.campaign.search.choices.MAIN_JOB_SEEDS", 2)

    assert main(["run", "--world", "sim", "--time-limit", "1"]) == 0
    printed = capsys.readouterr()
    assert "gaps:      no data keys" in printed.out
    assert "keys: " not in printed.out
    assert " 'reprise-harness[encryption]'\n" in printed.err


@pytest.mark.slow
def test_without_pyarrow_export_writes_csv_unless_parquet_is_asked_for(bare, monkeypatch, capsys):
    """It says what it lacks."""
    monkeypatch.setattr(fetching, "is_installed", lambda library: library != "pyarrow")
    reprise.run("set", time_limit_s=1)

    assert (main(["export", "--to", "parquet"]), main(["export"])) == (254, 0)
    assert "writing CSV: Parquet needs pyarrow" in capsys.readouterr().err
    assert Path("store/latest/frames/operations.csv").exists()


@pytest.mark.slow
def test_a_stored_run_with_data_keys_is_not_replayed_without_the_cipher(bare, capsys) -> None:
    """Its nodes would fail, and the run would be called invalid."""
    Path("scenario.toml").write_text('workload = "lifecycle"\n')

    assert main(["replay", "."]) == 254
    assert capsys.readouterr().err.endswith(" 'reprise-harness[encryption]'\n")


def test_numba_is_asked_for_once_and_only_when_compiling_pays(bare, monkeypatch, capsys) -> None:
    """If it cannot be had, the check goes on."""

    def missing() -> None:
        raise ImportError

    monkeypatch.setattr(compiled, "COMPILED", False)
    monkeypatch.setattr(compiled, "_state", compiled._State())
    monkeypatch.setattr(compiled, "_compiler", missing)

    with compiled.providing_compiler(extras.fetch_compiler):
        assert (compiled.can_compile(), capsys.readouterr().err) == (True, "")
    assert not compiled.compile_now()  # as in a later run of this process
    assert capsys.readouterr().err == ""
    for _ in range(2):
        with compiled.providing_compiler(extras.fetch_compiler):
            assert (compiled.compile_now(), compiled.compile_now()) == (False, False)
    assert capsys.readouterr().err.count("going on more slowly") == 1


def test_fetch_names_what_an_installed_package_lacks(bare, capsys) -> None:
    """It installs nothing there."""
    assert main(["fetch"]) == 254
    assert "'reprise-harness[all]'" in capsys.readouterr().err


def test_the_extra_all_has_every_other() -> None:
    """The API has the version of the package."""
    others = PROJECT["optional-dependencies"].keys() - {"all"}

    assert PROJECT["optional-dependencies"]["all"] == [
        f"reprise-harness[{','.join(sorted(others))}]"
    ]
    assert reprise.__version__ == PROJECT["version"]


def test_every_library_of_a_shipped_system_is_listed() -> None:
    """Else its absence would show only when the nodes have started."""
    imported = {
        (file.stem, library)
        for file in (ROOT / "cluster" / "systems").glob("*.py")
        for library in re.findall(
            r"^ +(?:import|from) (\w+).*an extra$", file.read_text(), re.MULTILINE
        )
    }

    assert imported
    assert imported <= {*extras.CLIENTS.items()}


@pytest.mark.slow
def test_a_new_scenario_runs_and_a_new_plan_loads(tmp_path, monkeypatch) -> None:
    """As they are written."""
    monkeypatch.chdir(tmp_path)

    assert (main(["new", "scenario", "first"]), main(["new", "plan", "night"])) == (0, 0)
    assert main(["run", "--scenario", "first.toml"]) == 0
    about = PlanContext(known=known(), usual=USUAL, read=str)
    plan = load_plan(Path("night.toml").read_text(), about)
    assert (plan.name, [step.expect for step in plan.steps]) == ("night", ["valid"])


@pytest.mark.slow
def test_a_misspelt_option_of_a_system_lists_its_own(capsys, tmp_path) -> None:
    """Those of the reference cluster would be refused."""
    main(["run", "set", "--system", "redis", "-o", "apendfsync=no", "--store", str(tmp_path)])
    error = capsys.readouterr().err

    assert "set on redis has no option 'apendfsync'; did you mean 'appendfsync'?" in error
    assert "election_timeout_ms" not in error


def test_a_stored_run_brings_the_folders_of_its_project(tmp_path, monkeypatch) -> None:
    """In a later process too, its files import the modules of the project's own `reports`."""
    (tmp_path / "reports").mkdir()
    (tmp_path / "reports" / "__init__.py").touch()
    (tmp_path / "reports" / "of_the_project.py").write_text("OWNER = 'project'\n")
    (tmp_path / "mydb.py").write_text("from reports.of_the_project import OWNER\n")
    run = RunFolder(tmp_path)
    run.write_scenario('workload = "set"\n')
    monkeypatch.setattr(sys, "path", sys.path[:])
    monkeypatch.setattr(extensions, "_PROJECT", [str(tmp_path)])
    extensions.keep_files(run)
    extensions._PROJECT.clear()
    extensions.register_stored(run)

    assert load_module(tmp_path / "mydb.py").OWNER == "project"
