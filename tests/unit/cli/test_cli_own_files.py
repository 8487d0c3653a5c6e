"""Commands delete or replace only the files that Reprise has written."""

import tempfile
from pathlib import Path

import pytest

from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit

WRITE_SKEW = """
{:process 0 :type :invoke :f :txn :value [[:r 1 nil] [:append 2 1]]}
{:process 1 :type :invoke :f :txn :value [[:r 2 nil] [:append 1 1]]}
{:process 0 :type :ok :f :txn :value [[:r 1 []] [:append 2 1]]}
{:process 1 :type :ok :f :txn :value [[:r 2 []] [:append 1 1]]}
{:process 2 :type :invoke :f :txn :value [[:r 1 nil] [:r 2 nil]]}
{:process 2 :type :ok :f :txn :value [[:r 1 [1]] [:r 2 [1]]]}
"""
CHECK = "check history.edn --model list-append --out docs"
RUN = "run register --world sim --nemesis none --time-limit 1 --quiet"


@pytest.fixture(autouse=True)
def _project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    Path("history.edn").write_text(WRITE_SKEW)


def reprise(words):
    return main(words.split())


def users(name):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text("mine")
    return Path(name)


def test_a_second_check_removes_its_own_old_pictures_and_no_other():
    """The user's picture has a name like ours."""
    picture = users("docs/figures/1-overview.svg")
    assert reprise(CHECK) == Exit.INVALID
    assert len([*Path("docs").glob("*/*.svg")]) == 2

    Path("history.edn").write_text("\n".join(WRITE_SKEW.splitlines()[1:4:2]))
    reprise(CHECK)

    assert [*Path("docs").glob("*/*.svg")] == [picture]


@pytest.mark.parametrize("home", ["history.edn", "~nobody-of-this-name"])
def test_check_replaces_its_report_without_a_home(home, tmp_path, monkeypatch, capsys):
    """Not even root can write below a file, and a user of a container may have no home at all."""
    monkeypatch.setenv("XDG_CACHE_HOME", f"{home}/.cache")
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    assert reprise(CHECK) == Exit.INVALID
    first = Path("docs/results.json").read_text()

    Path("history.edn").write_text("\n".join(WRITE_SKEW.splitlines()[1:4:2]))
    reprise(CHECK)

    assert Path("docs/results.json").read_text() != first
    assert "exists" not in capsys.readouterr().err


@pytest.mark.parametrize("name", ["docs/report.html", "docs/results.json"])
def test_check_writes_no_report_over_a_file_of_the_user(name, capsys):
    """The verdict stands without it."""
    file = users(name)

    assert reprise(CHECK) == Exit.INVALID

    assert [*Path("docs").iterdir()] == [file]
    assert file.read_text() == "mine"
    assert f"{name} exists" in capsys.readouterr().err


def test_convert_replaces_its_own_output_until_somebody_edits_it():
    """It never replaces its input."""
    convert = "convert history.edn --to jsonl --out"
    assert reprise(f"{convert} history.edn") == Exit.MISTAKE
    assert [reprise(f"{convert} out"), reprise(f"{convert} out")] == [0, 0]

    edited = users("out")

    assert reprise(f"{convert} out") == Exit.MISTAKE
    assert edited.read_text() == "mine"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "words"),
    [("data/events.csv", "export --to csv --out data"), ("store/index.html", "report store")],
)
def test_export_and_report_replace_their_own_files_and_no_other(name, words):
    """A project may have folders with these names."""
    reprise(RUN)
    assert [reprise(words), reprise(words)] == [0, 0]

    file = users(name)

    assert reprise(words) == Exit.MISTAKE
    assert file.read_text() == "mine"


@pytest.mark.parametrize("is_link", [False, True])
def test_a_run_leaves_the_latest_of_a_project_alone(is_link):
    """Its own folder `store` may have a file or a link of that name."""
    users("store/releases/v3/notes" if is_link else "store/latest")
    if is_link:
        Path("store/latest").symlink_to("releases/v3")

    assert reprise(RUN) == Exit.MISTAKE

    assert Path("store/latest/notes" if is_link else "store/latest").read_text() == "mine"


def test_new_does_not_write_through_a_link():
    """Its target does not exist yet, and may be anywhere."""
    Path("crash.toml").symlink_to("elsewhere")

    assert reprise("new scenario crash") == Exit.MISTAKE
    assert not Path("elsewhere").exists()
