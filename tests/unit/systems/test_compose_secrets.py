"""What a run keeps of the surroundings of a compose file, and what its replay finds again."""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest
import yaml

from reprise.cluster.systems.compose import loading
from reprise.cluster.systems.compose.dockerignore import DockerIgnore
from reprise.cluster.systems.compose.surroundings import CHOOSE_SERVICES, Surroundings
from reprise.commands.campaign.project.copies import choose_copy
from reprise.commands.campaign.project.keeping import UsedFiles, keep_project
from reprise.harness.records.project import read_project
from reprise.harness.scenario import Scenario, dump_scenario
from reprise.harness.store import RunFolder, Store

FILES = {
    "compose.yaml": """
services:
  db:  # see private/account
    build: {context: ./}
    command: serve $SYNC $DB_PASSWORD $PEERS $URL
    env_file: settings/${STAGE:-db}
    volumes: [./conf:/conf]
secrets: {db: {file: ./word}}
x-reprise: {keep_variables: [PEERS]}
""",
    "Dockerfile": "FROM base",
    ".dockerignore": "private\nconf\nDockerfile",
    ".env": "SYNC=no\nDB_PASSWORD=DUMMY_1",
    "settings/db": "LEVEL=debug\nMAIL=DUMMY_2",
    "word": "DUMMY_3\n",
    "private/account": "DUMMY_4",
    "start.sh": "cat private/account",
    "conf/db": "fsync no",
}
KEPT = {"compose.yaml", "Dockerfile", ".dockerignore", "start.sh", "conf/db"}


@pytest.fixture
def project(tmp_path, monkeypatch) -> Path:
    """A project, with stand-ins for Compose and Docker."""

    def resolved(around: Surroundings):
        file = around.parts[0]
        return yaml.safe_load(file.read_text().replace("./", f"{file.parent}/"))

    monkeypatch.setattr(loading, "resolved", resolved)
    monkeypatch.setattr(loading, "images_of", lambda _: {"db": {"Id": "1"}})
    shell = {"PEERS": "a:1,b:2", "URL": "db://me:DUMMY_5@db"}
    monkeypatch.setattr(os, "environ", {**os.environ, **shell})
    monkeypatch.chdir(tmp_path)
    write(tmp_path / "mine", FILES)
    return tmp_path / "mine"


def write(folder: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def stored(project: Path) -> RunFolder:
    run = Store(project.with_name("store")).create("set", "20261129T220159.897Z")
    scenario = Scenario(workload="set", system=str(project / "compose.yaml"))
    run.write_scenario(dump_scenario(scenario))
    used = UsedFiles(deployment=loading.load_deployment(project / "compose.yaml"))
    keep_project(scenario, used, run, copies=True)
    loading.forget_deployments()
    return run


def texts_in(folder: Path) -> dict[str, str]:
    files = filter(Path.is_file, folder.rglob("*"))
    return {str(file.relative_to(folder)): file.read_text() for file in files}


@pytest.mark.parametrize(
    ("rules", "ignored", "sent"),
    [
        ("\ufeff/a/ \r\n# b", "a a/b/c", "ab b b/a"),
        ("*.txt\n?/[x-z]", "a.txt a.txt/b a/y", "a/b.txt a-txt ab/y"),
        ("**/keys\n./a/**", "keys b/c/keys/d a/b/c", "monkeys"),
        ("*\n! src/lib\nsrc/lib/*.key", ".a src/b src/lib/c.key", "src/lib/c"),
        (".\na\\*", "a*", "ab .a"),
    ],
)
def test_ignore_files_have_the_rules_of_docker(rules, ignored, sent):
    """Patterns hold from the top, and the last one that matches decides."""
    assert [*filter(DockerIgnore(rules).ignores, f"{ignored} {sent}".split())] == ignored.split()


def test_variables_are_found_in_each_file_and_form(tmp_path):
    """A file that is extended has its own folder."""
    files = {
        "compose.yaml": "services: {db: {extends: {file: a/base.yaml}, command: $$NO $ONE}}",
        "a/base.yaml": "services: {db: {env_file: [{path: vars}], environment: [two, NO=1]}}",
        "a/vars": 'export A = a#1 # note\n# B=b\nC=\'$A\nc\'\r\nD="${A}\\""\nE=\n',
    }
    write(tmp_path, files)

    found = Surroundings(tmp_path / "compose.yaml")

    assert found.names == {"ONE", "two", *CHOOSE_SERVICES}
    assert found.env_files == {"a/vars": {"A": "a#1", "C": "$A\nc", "D": 'a#1"', "E": ""}}


@pytest.mark.parametrize("mounts", ["./conf:/conf", "./conf:/conf, ./:/app"])
def test_a_run_keeps_no_secret_of_a_context_or_a_mount(project, mounts):
    """Nor a link to one, nor a file into which one was copied."""
    compose = FILES["compose.yaml"].replace("./conf:/conf", mounts)
    write(project, {"compose.yaml": compose, "conf/login": "user me DUMMY_5"})
    (project / "link").symlink_to("private/account")

    run = stored(project)

    assert texts_in(run.path / "project").keys() == KEPT
    assert "DUMMY" not in str(texts_in(run.path))
    record = read_project(run.path)
    assert {"word", "settings/db", ".env"} <= record.files.keys()
    assert ("private/account" in record.files) == ("/app" in mounts)
    values = {
        variable.name: variable.value for variable in record.deployment.taken if variable.is_stored
    }
    assert values == {"SYNC": "no", "LEVEL": "debug", "PEERS": "a:1,b:2"}


@pytest.mark.parametrize(("variable", "is_kept"), [("A=b", True), ("API_TOKEN=DUMMY_6", False)])
def test_an_override_is_kept_unless_it_adds_a_password(project, tmp_path, variable, is_kept):
    """A replay misses it then. The kept copy has the name of the original's project."""
    write(project, {"compose.override.yml": f"services: {{db: {{environment: [{variable}]}}}}"})
    run = stored(project)
    project.rename(tmp_path / "gone")

    copy = choose_copy(run)

    assert "DUMMY" not in str(texts_in(run.path))
    assert (run.path / "project/compose.override.yml").exists() == is_kept
    assert ("compose.override.yml" in copy.doubt) != is_kept
    assert Surroundings(Path(copy.system)).project == "mine"


def test_the_files_that_dot_env_lists_are_found_again_without_it(project, tmp_path):
    """They take the place of the override."""
    write(project, {".env": "COMPOSE_FILE=compose.yaml:ci/more.yml\nSIZE=3"})
    write(project, {"ci/more.yml": "x-size: $SIZE", "compose.override.yml": ""})
    run = stored(project)
    project.rename(tmp_path / "gone")

    around = Surroundings(Path(choose_copy(run).system))

    assert [file.name for file in around.merged if file.exists()] == ["compose.yaml", "more.yml"]
    assert os.environ["SIZE"] == "3"


def test_a_mounted_password_file_is_not_kept(project):
    """It need not be declared as a secret."""
    variable = "    environment: {DB_PASSWORD_FILE: /conf/db}\n    volumes:"
    write(project, {"compose.yaml": FILES["compose.yaml"].replace("    volumes:", variable)})

    assert KEPT - texts_in(stored(project).path / "project").keys() == {"conf/db"}


def test_a_secret_cannot_become_the_name_of_a_system(project):
    """No mask reaches the names of folders."""
    write(project, {"compose.override.yml": "x-reprise: {name: $URL}"})

    with pytest.raises(ValueError, match=r"name is stored .*keep_variables: \[URL\]"):
        stored(project)


def test_the_ignore_file_of_a_dockerfile_counts_too(project):
    """BuildKit reads that one."""
    write(project, {"Dockerfile.dockerignore": "*.sh"})

    assert KEPT - texts_in(stored(project).path / "project").keys() == {"start.sh"}


def test_the_address_of_a_node_is_not_masked(project):
    """An error has one cause, whichever node it names."""
    write(project, {"settings/db": "FIRST=http://db:80\nHOOK=http://db:80/a1b2"})

    mask = loading.load_deployment(project / "compose.yaml").secrets.mask()

    assert mask.text("http://db:80 http://db:80/a1b2") == "http://db:80 ***"


def test_a_failed_build_does_not_show_its_arguments(project, monkeypatch):
    """A night stores the error."""

    def build(_):
        raise ValueError("login DUMMY_1 has failed")

    monkeypatch.setattr(loading, "images_of", build)

    with pytest.raises(ValueError, match=r"^login \*\*\* has failed$"):
        stored(project)


def test_a_replay_names_each_secret_that_is_missing_or_differs(project):
    """The edit of a stored value is an ordinary change, which may be the fix."""
    run = stored(project)
    write(project, {".env": "SYNC=always\nDB_PASSWORD=DUMMY_1"})
    assert (choose_copy(run).changed, choose_copy(run).left_out) == ((".env", "$SYNC"), ())
    write(project, {"word": "other", "settings/db": "LEVEL=debug"})
    del os.environ["URL"]

    copy = choose_copy(run)

    assert copy.left_out == (
        "$URL is missing",
        "$MAIL of settings/db is missing",
        "the secret db (word) differs",
    )
    assert "proves no fix: $URL is missing" in copy.describe()[-1]


def test_the_kept_copy_takes_what_it_lacks_from_the_shell_and_the_current_folder(project, tmp_path):
    """None of it gets into the store."""
    run = stored(project)
    project.rename(tmp_path / "gone")
    assert len(choose_copy(run).left_out) == 3
    os.environ.update(DB_PASSWORD="DUMMY_1", MAIL="DUMMY_2")
    write(tmp_path, {"word": FILES["word"]})

    copy = choose_copy(run)

    assert (copy.left_out, copy.file) == ((), str(run.path / "project/compose.yaml"))
    assert (copy.root / "settings/db").read_text() == "LEVEL='debug'\nMAIL='DUMMY_2'\n"
    assert os.environ["SYNC"] == "no"
    assert "DUMMY" not in str(texts_in(run.path))


def test_a_run_of_an_earlier_release_gets_the_variables_that_it_has_stored(project):
    """Its record has no hashes of values."""
    file = stored(project).path / "project.json"
    record = json.loads(file.read_text())
    del record["private"], record["deployment"]["taken"]
    record["deployment"]["variables"]["URL"] = url = os.environ.pop("URL")
    file.write_text(json.dumps(record))

    copy = choose_copy(RunFolder(file.parent))

    assert (copy.changed, copy.left_out, os.environ["URL"]) == ((), (), url)
