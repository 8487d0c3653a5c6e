"""Commands lose no file of the user, and show none to more readers."""

import shutil

import pytest

from reprise.commands.campaign.repeating.changed_files import saving_changed_files
from reprise.commands.cli import main
from reprise.harness.store import withheld_rights

HISTORY = "0 :invoke :write 1\n0 :ok :write 1\n"


def shrink_again(run, text):
    """Replace the folder as shrinking does, and return what was said."""
    said = []
    with saving_changed_files(run, "shrink", said.append):
        shutil.rmtree(run / "shrunk", ignore_errors=True)
        (run / "shrunk").mkdir()
        (run / "shrunk/test_shrunk.py").write_text(text)
    return said


def test_unchanged_files_are_replaced_silently_in_a_copy_of_the_run(tmp_path):
    """The hashes travel with it."""
    (tmp_path / "run").mkdir()
    shrink_again(tmp_path / "run", "first")
    copy = shutil.copytree(tmp_path / "run", tmp_path / "copy")

    assert shrink_again(copy, "second") == []
    assert [path.name for path in copy.iterdir()] == ["shrunk"]


def test_each_edit_is_saved(tmp_path):
    """Also one that an earlier command has left in place."""
    shrink_again(tmp_path, "first")
    for number in (1, 2):
        (tmp_path / "shrunk/test_shrunk.py").write_text(f"edit {number}")
        with saving_changed_files(tmp_path, "shrink", pytest.fail):
            pass

        [line] = shrink_again(tmp_path, "again")

        assert line.endswith(f"saved-{number}")
        assert (tmp_path / f"saved-{number}/shrunk/test_shrunk.py").read_text() == f"edit {number}"


def test_replay_saves_a_note_in_a_folder_without_hashes(tmp_path, capsys):
    """Earlier releases wrote none."""
    store = tmp_path / "store"
    main(["run", "register", "--seed", "1", "--time-limit", "1s", "--store", str(store)])
    run = (store / "latest").resolve()
    (run / "until-0.5s").mkdir()
    (run / "until-0.5s/notes.txt").write_text("mine")

    assert main(["replay", str(run), "--until", "0.5s"]) == 0
    assert (run / "saved-1/until-0.5s/notes.txt").read_text() == "mine"
    assert "saved-1" in capsys.readouterr().err


@pytest.mark.parametrize(("mode", "withheld"), [(0o600, 0o077), (0o640, 0o007), (0o444, 0)])
def test_who_may_not_read_the_source_gets_no_rights(tmp_path, mode, withheld):
    """Group and others count separately."""
    (tmp_path / "source").touch()
    (tmp_path / "source").chmod(mode)

    assert withheld_rights(tmp_path / "source") == withheld


def test_the_outputs_of_a_private_history_are_private(tmp_path):
    """Both the converted file and the report."""
    history, out = tmp_path / "history", tmp_path / "out"
    history.touch(0o600)
    history.write_text(HISTORY)

    main(["check", str(history), "-m", "register", "--out", str(out)])
    main(["convert", str(history), "--to", "edn", "--out", str(out / "history.edn")])

    modes = {file.name: file.stat().st_mode & 0o077 for file in out.iterdir()}
    assert modes == {"history.edn": 0, "report.html": 0, "results.json": 0}


def test_the_run_of_a_private_scenario_is_private(tmp_path):
    """So is what is made of its history."""
    scenario, store = tmp_path / "private.toml", tmp_path / "store"
    scenario.touch(0o600)
    scenario.write_text('workload = "register"\ntime_limit_s = 1\n')

    main(["run", "--scenario", str(scenario), "--store", str(store)])
    main(["convert", str(store / "latest"), "--to", "edn", "--out", str(tmp_path / "out")])

    assert (store / "latest").stat().st_mode & 0o077 == 0
    assert (tmp_path / "out").stat().st_mode & 0o077 == 0
