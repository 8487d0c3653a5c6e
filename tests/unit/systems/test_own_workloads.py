"""Workloads and nemeses of users: files that ``reprise new`` writes, and what a mistake says."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from reprise.commands.campaign.project.extensions import (
    _FILES,
    keep_files,
    register,
    register_stored,
    registered_files,
    reload,
)
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.cli import main
from reprise.harness.checkers.checker import Run
from reprise.harness.errors import UserMistake
from reprise.harness.history.operation import Operation
from reprise.harness.store import RunFolder
from reprise.nemesis.catalogue import NEMESES
from reprise.workloads.catalogue import WORKLOADS
from reprise.workloads.on_systems import ON_SYSTEMS, variant_for


@pytest.fixture(autouse=True)
def _leaves_no_names(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Work in a folder of its own, and restore the catalogues."""
    monkeypatch.chdir(tmp_path)
    catalogues: tuple[dict[str, Any], ...] = (WORKLOADS.rows, NEMESES, ON_SYSTEMS, _FILES)
    before = [dict(catalogue) for catalogue in catalogues]
    yield
    for catalogue, old in zip(catalogues, before, strict=True):
        catalogue.clear()
        catalogue.update(old)


def test_a_new_system_can_run_registers(capsys: pytest.CaptureFixture[str]) -> None:
    """The file is complete, and a second one does not overwrite it."""
    assert main(["new", "system", "my_db"]) == 0
    assert "reprise run register --system ./my_db.py" in capsys.readouterr().out

    system = load_system("./my_db.py")
    assert system.__name__ == "MyDb"

    assert main(["new", "system", "my_db"]) == 254
    assert "my_db.py exists already" in capsys.readouterr().err


def test_a_new_workload_judges_its_history() -> None:
    """Its checker finds an id that was given out twice."""
    assert main(["new", "workload", "ids"]) == 0
    register(["ids.py"], [])

    workload = WORKLOADS["ids.py"].make({})
    [checker] = workload.checkers
    call = Operation(f="new_id", value={"args": []})
    answers = [call.completed("ok", {"args": [], "result": value}) for value in (1, 2, 2)]
    events = [event for answer in answers for event in (call, answer)]
    run = Run(nodes=(), history=events, trace=(), options={}, final_state={})

    assert checker.check(run).valid is False
    with pytest.raises(UserMistake, match="needs more methods of the client: new_id"):
        variant_for("ids.py", ["read"])


NEMESIS = """from reprise import Package
def nemesis(options):
    return Package(name="calm", nemesis=None, generator=None)
"""
WORKLOAD = """from reprise import Workload
def workload(options):
    return Workload(name="ids", generator=None)
"""


def test_a_workload_without_a_client_needs_a_system(capsys: pytest.CaptureFixture[str]) -> None:
    """Without one it would run on the reference cluster, which has no methods for
    its operations.
    """
    assert main(["new", "workload", "ids"]) == 0
    for command in (["run"], ["run", "--world", "local"], ["search"], ["explore", "images"]):
        assert main([*command, "./ids.py"]) == 254
        output = "./ids.py has no client for the reference cluster: name a system with --system"
        assert capsys.readouterr().err == f"reprise: {output}\n"


def test_a_nemesis_from_a_file_is_one_of_the_catalogue(tmp_path: Path) -> None:
    """It is a function that returns a package, like ours."""
    (tmp_path / "calm.py").write_text(NEMESIS)

    register([], ["kill", "calm.py"])

    assert NEMESES["calm.py"]({}).name == "calm"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "output"),
    [
        ("pass", "own.py: {f}(options) returned None, not a reprise.{kind}\n"),
        ("return options['no']", "{folder}/own.py:2: KeyError: 'no' (traceback in "),
    ],
)
@pytest.mark.parametrize("f", ["workload", "nemesis"])
def test_a_mistake_in_a_file_is_the_users(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], f: str, body: str, output: str
) -> None:
    """The message names the file, and the line of an exception."""
    (tmp_path / "own.py").write_text(f"def {f}(options):\n    {body}\n")
    given = ["own.py"] if f == "workload" else ["set", "--nemesis", "own.py"]

    assert main(["run", *given, "--system", "redis", "--time-limit", "1"]) == 254

    kind = {"workload": "Workload", "nemesis": "Package"}[f]
    assert f"reprise: {output.format(f=f, kind=kind, folder=tmp_path)}" in capsys.readouterr().err


def test_a_stored_run_brings_its_files_along(tmp_path: Path) -> None:
    """It is repeated where its workload and nemesis are gone: the folder of the run has copies."""
    run = RunFolder(tmp_path / "run")
    run.path.mkdir()
    run.write_scenario('workload = "ids.py"\nnemesis = ["calm.py", "kill"]\n')
    (tmp_path / "calm.py").write_text(NEMESIS)
    (tmp_path / "ids.py").write_text(WORKLOAD)
    keep_files(run)
    for name in ("calm.py", "ids.py"):
        (tmp_path / name).unlink()

    register_stored(run)

    assert NEMESES["calm.py"]({}).name == "calm"
    assert WORKLOADS["ids.py"].make({}).name == "ids"

    (tmp_path / "ids.py").write_text(WORKLOAD.replace("ids", "edited since"))
    register_stored(run)
    assert WORKLOADS["ids.py"].make({}).name == "ids"
    (tmp_path / "ids.py").unlink()
    workloads, nemeses, files = registered_files()
    reload(workloads, nemeses, files)
    assert WORKLOADS["ids.py"].make({}).name == "ids"

    (run.path / "ids.py").unlink()
    with pytest.raises(UserMistake, match=r"its file ids\.py is gone"):
        register_stored(run)


@pytest.mark.parametrize(
    ("text", "message"),
    [("x = 1\n", r"own\.py has no function workload"), (None, r"there is no file own\.py")],
)
def test_a_file_without_a_workload_is_refused(tmp_path: Path, text: str, message: str) -> None:
    """The message says what is missing."""
    if text:
        (tmp_path / "own.py").write_text(text)

    with pytest.raises(UserMistake, match=message):
        register(["own.py"], [])


@pytest.mark.parametrize("name", ["my-db", "", "7up"])
def test_a_name_must_fit_a_class(name: str) -> None:
    """Nothing is written for another."""
    assert main(["new", "system", name]) == 254
    assert not [*Path().iterdir()]
