"""What the control container gets, what is refused before it starts, and whose files change."""

from __future__ import annotations

import csv
import json
import os
import re
import shlex
import subprocess
import sys
import time
from pathlib import Path, PurePath

import pytest

from reprise.cluster import command_name
from reprise.cluster.worlds.control_container import FOLDERS, NO_SHARING, VOLUME
from reprise.cluster.worlds.errors import HostUnfit, WorldMissing, WorldUnavailable
from reprise.cluster.worlds.hosts.docker.engine_paths import EnginePaths
from reprise.cluster.worlds.platforms import CONTROL_INSTEAD
from reprise.commands.campaign.control.own_files import library_files, program_files
from reprise.commands.campaign.control.ownership import hand_over, writing_for
from reprise.commands.campaign.control.request import (
    ContainerRequest,
    kept_variables,
    passed_variables,
    run_options,
    shared_folders,
)
from reprise.commands.campaign.run.storing import command_of
from reprise.commands.campaign.run.world_errors import remedies_for
from reprise.commands.cli import main
from reprise.harness import manual
from reprise.harness.errors import UserMistake
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder
from reprise.reports.verdicts import shrink_command
from tests.unit.cli.test_other_systems import MACOS

USER, GROUP = OWNER = (4711, 4712)
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root changes the owners of files")


def test_a_folder_in_another_is_not_mounted_again() -> None:
    """A common beginning of the names does not count."""
    assert shared_folders(map(PurePath, ["/a/b/c", "/a/bc", "/a/b"])) == ["/a/b", "/a/bc"]


def test_variables_of_the_machine_stay_outside() -> None:
    """Those that a compose file may read go in."""
    own = {"IDEMPOTENT": "no", "DB_PATH": "x", "DOCKER_TAG": "1", "REPRISE_NO_PULL": "1"}
    machine = dict.fromkeys(
        ["PATH", "TMPDIR", "DOCKER_HOST", "PIP_CONSTRAINT", "PYTHONPATH", "LC_CTYPE"], "x"
    )

    assert passed_variables(own | machine) == own


def test_variables_of_the_image_reach_no_compose_file() -> None:
    """Only those stay by which programs find their files and mirrors."""
    needed = dict.fromkeys(["PATH", "HOME", "LD_LIBRARY_PATH", "PIP_INDEX_URL", "no_proxy"], "x")
    others = ["PYTHON_VERSION", "GPG_KEY", "LANG", "DEBIAN_FRONTEND", "HOSTNAME", "NODE_VERSION"]

    assert kept_variables(needed | dict.fromkeys(others, "x")) == needed | {"LC_CTYPE": "C.UTF-8"}


def test_no_folder_of_the_user_can_lie_in_a_volume() -> None:
    """Docker would delete its files with the volume."""
    request = ContainerRequest(arguments=[], variables={}, folders=[], user=1, group=2)
    options = run_options(request, working_folder="/p", socket="/s", volume="v", volume_path="/v")

    places = re.findall(r"(?:--volume=|source=/?v,target=)([^, ]+)", " ".join(options))

    assert places
    for place in places:
        with pytest.raises(UserMistake, match="cannot share"):
            shared_folders([PurePath(place, "project")])


def test_docker_gets_any_folder_and_no_variable() -> None:
    """Other users can read its arguments."""
    folder = '/Users/me/a, "b":c'
    request = ContainerRequest(
        arguments=[], variables={"KEY": "secret"}, folders=[folder], user=1, group=2
    )

    options = run_options(request, working_folder=folder, socket="/s", volume="v", volume_path="/v")

    [fields] = csv.reader([options[-1].removeprefix("--mount=")])
    assert fields == ["type=bind", f"source={folder}", f"target={folder}"]
    assert "secret" not in str(options)


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("", "Missing argument"),
        ("serch", "search"),
        ("test", "run it outside"),
        ("--share / run", "cannot share /,"),
        ("run --store=/elsewhere", "does not see /elsewhere"),
        ("run --system ../db.py", "add --share FOLDER"),
        ("--share .. run --system ../db.py", "the command docker is missing"),
        ("explore --run /usr/bin/sqlite3", "the command docker is missing"),
    ],
)
def test_a_mistake_gets_one_line(monkeypatch, capsys, tmp_path, words, message) -> None:
    """Arguments are checked before Docker is asked."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path))

    assert main(["control", *words.split()]) == 254
    [line] = capsys.readouterr().err.splitlines()
    assert message in line


def outside(tmp_path: Path, of_docker: int, stdout: int = subprocess.PIPE, of_probe: str = "exit"):
    """Run a command as on a Mac, with a Docker that keeps the request and exits with this code."""
    run = f'read -r request; printf %s "$request" >request; echo "$@" >options; exit {of_docker}'
    run = f'case "$*" in *--entrypoint=true*) {of_probe};; esac; {run}'
    answers = f"info) echo {{}};; image) echo [{{}}];; volume) echo /v;; run) {run};;"
    (tmp_path / "docker").write_text(f"#!/bin/sh\ncase $1 in {answers} esac")
    (tmp_path / "docker").chmod(0o755)
    script = MACOS.partition("if __name__")[0] + (
        "sys.modules['docker'] = sys.modules['reprise.cluster.worlds.linux'] = None\n"
        "from reprise.commands.cli import main; sys.exit(main())"
    )

    return subprocess.run(
        [sys.executable, "-c", script, "control", "run"],
        cwd=tmp_path,
        env={"PATH": str(tmp_path), "PYTHONPATH": str(Path(__file__).parents[3])},
        stdout=stdout,
        stderr=subprocess.PIPE,
        check=False,
    )


@pytest.mark.slow
@pytest.mark.parametrize(("of_docker", "ours"), [(101, 1), (1, 254), (137, 255)])
def test_outside_needs_only_a_command_docker(tmp_path: Path, of_docker: int, ours: int) -> None:
    """It loads nothing of Linux, and takes no failure of Docker for an invalid run."""
    done = outside(tmp_path, of_docker)

    assert done.returncode == ours, done.stderr
    assert b"traceback" not in done.stderr.lower()


@pytest.mark.slow
@pytest.mark.parametrize("refusal", ["", "path /v is mounted on / but it is not a shared mount"])
def test_it_starts_on_an_engine_that_shares_no_mounts(tmp_path: Path, refusal: str) -> None:
    """It is told why, for the runs in containers. Another failure of Docker is no such reason."""
    done = outside(tmp_path, 0, of_probe=f"echo 'docker: Error: {refusal}.' >&2; exit 125")

    assert done.returncode == 0, done.stderr
    assert ("rshared" in (tmp_path / "options").read_text()) == (not refusal)
    assert json.loads((tmp_path / "request").read_text())["variables"][NO_SHARING] == refusal


@pytest.mark.slow
def test_a_closed_pipe_is_no_failure_of_docker(tmp_path: Path) -> None:
    """Its client exits with 1 then, as if it could not start the container."""
    reading, writing = os.pipe()
    os.close(reading)

    done = outside(tmp_path, 1, writing)
    os.close(writing)

    assert (done.returncode, done.stderr) == (255, b"")


@pytest.mark.slow
def test_pages_of_the_manual_are_named_as_outside(monkeypatch, tmp_path: Path) -> None:
    """The container has them in a folder of its image."""
    outside(tmp_path, 0)
    variables = json.loads((tmp_path / "request").read_text())["variables"]
    page = manual.ROOT / "docs/systems.md"
    (tmp_path / "docs").symlink_to(page.parent)
    monkeypatch.setattr(manual, "MANUAL_OUTSIDE", variables[command_name.CONTROL_MANUAL])
    monkeypatch.setattr(manual, "IN_CHECKOUT", False)
    monkeypatch.setattr(manual, "ROOT", tmp_path)

    assert manual.with_installed_pages("see docs/systems.md") == f"see {page}"


def test_a_stored_command_starts_the_control_container_again(monkeypatch) -> None:
    """It has the options of the image. Who reads the run in another way can still shrink it."""
    called = shlex.join(["/my tools/reprise", "control", "--install", "pip install 'a b'"])
    monkeypatch.setattr(command_name, "IN_CONTROL_CONTAINER", True)
    monkeypatch.setattr(command_name, "CALLED", called)

    command = command_of(
        scenario=Scenario(workload="set"),
        folder=RunFolder(Path("/run")),
        reach=None,
        replayable=True,
    )

    assert command == f"{called} replay /run"
    for reader in (called, "reprise"):
        monkeypatch.setattr(command_name, "CALLED", reader)
        assert shrink_command(RunResult(valid=False, command=command)) == f"{reader} shrink /run"


@pytest.mark.slow
def test_the_image_gets_the_checkout_as_a_package() -> None:
    """A dependency of an extra keeps its own condition."""
    assert {"reprise/__init__.py", "reprise/cluster/image/Dockerfile"} < {*program_files()}
    assert b"!= 'x86_64')) and extra == 'systems'\n" in b"".join(library_files().values())


def test_only_a_refusal_that_it_would_end_names_it() -> None:
    """It has no other processor."""
    assert remedies_for(HostUnfit("no root", "sudo")) == f"sudo, or {CONTROL_INSTEAD}"
    assert remedies_for(WorldUnavailable("not x86-64")) == ""


def test_advice_from_inside_works_outside(monkeypatch, tmp_path) -> None:
    """A package must go into the image, and no command gets the word control twice."""
    (tmp_path / "command").write_text("reprise control")
    monkeypatch.setattr(
        "reprise.cluster.systems.missing_library.CONTROL_FILE", tmp_path / "command"
    )
    monkeypatch.setattr("reprise.commands.campaign.run.world_errors.IN_CONTROL_CONTAINER", True)
    monkeypatch.setattr(command_name, "CALLED", "reprise control")

    remedy = remedies_for(HostUnfit("no tool", "apt-get install tool"))

    assert remedy == "reprise control --install 'apt-get install tool' ..."
    for command in ("./reprise replay x", "reprise control replay x"):
        assert command_name.as_called(command) == "reprise control replay x"


def test_the_project_is_never_mounted_in_the_volume(monkeypatch) -> None:
    """Removing the volume would delete it."""
    monkeypatch.setenv(VOLUME, "/volume")
    monkeypatch.setenv(FOLDERS, '["/people/me/project"]')

    assert EnginePaths().of("/people/me/project/db") == "/people/me/project/db"
    with pytest.raises(WorldMissing, match="--share"):
        EnginePaths().of("/people/me")


def folder_of(path: Path, user: int, group: int) -> Path:
    path.mkdir()
    os.chown(path, user, group)
    return path


@as_root
def test_the_user_gets_only_what_a_container_has_made(tmp_path: Path) -> None:
    """Older files, those of sudo and of a database, and the targets of links keep their owners."""
    store = folder_of(tmp_path / "store", 0, GROUP)
    node = folder_of(store / "n1", 10001, 10001)
    of_sudo, database = folder_of(tmp_path / "sudo", 0, 0), folder_of(tmp_path / "db", 999, GROUP)
    (link := node / "link").symlink_to(of_sudo)

    hand_over(tmp_path, OWNER, time.time() + 60)
    assert store.stat().st_uid == 0
    assert hand_over(tmp_path, OWNER, 0) == []

    owners = [path.lstat().st_uid for path in (store, node, link, of_sudo, database)]
    assert owners == [USER, USER, USER, 0, 999]


@as_root
def test_files_keep_their_owners_while_another_container_works(tmp_path: Path) -> None:
    """Its nodes could no longer write."""
    project, notes, said = folder_of(tmp_path / "project", *OWNER), tmp_path / "notes", []

    with writing_for(OWNER, [str(project)], notes, said.append):
        with writing_for(OWNER, [str(project)], notes, said.append):
            store = folder_of(project / "store", 0, GROUP)
        assert (store.stat().st_uid, len(said)) == (0, 1)

    assert (store.stat().st_uid, [*notes.iterdir()]) == (USER, [])


@as_root
def test_old_files_keep_their_owners_when_their_folder_gets_a_new_one(tmp_path: Path) -> None:
    """A folder that a team shares often belongs to root and the user's group."""
    shared = folder_of(tmp_path / "shared", 0, GROUP)
    database = folder_of(shared / "db", 999, 999)
    time.sleep(0.02)  # the times of files are coarse
    store = folder_of(shared / "store", 0, GROUP)

    hand_over(tmp_path, OWNER, database.stat().st_ctime + 0.001)

    assert [path.stat().st_uid for path in (database, store)] == [999, USER]
