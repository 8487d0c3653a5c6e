"""What a newer release has stored is refused in one line, and stays as it was."""

import json

import pytest
from releases import hashes, only, unpacked_store

import reprise
from reprise.commands.cli.error_handling import run_command
from reprise.harness.migration.formats import NewerFormat
from reprise.harness.version import FORMAT
from reprise.reports.site.server import make_app

pytestmark = pytest.mark.slow

REFUSAL = f"was stored by a newer release, in format {FORMAT + 1}; upgrade Reprise"


def make_newer(file):
    """Raise the number of a file, or of the first line of a journal."""
    text = file.read_text()
    first, _, rest = text.partition("\n") if file.suffix == ".jsonl" else (text, "", "")
    stored = json.loads(first)
    key = "stored_format" if isinstance(stored.get("format"), str) else "format"
    file.write_text(f"{json.dumps({**stored, key: FORMAT + 1})}\n{rest}")


@pytest.fixture
def store(tmp_path, monkeypatch):
    """A store whose files must be the same after the test."""
    monkeypatch.chdir(tmp_path)
    store = unpacked_store("791e0caf", tmp_path)
    for name in ("results.json", "cause.json", "causes.json", "causes-*.json", "journal.jsonl"):
        for file in store.rglob(name):
            make_newer(file)
    before = hashes(store)
    yield store
    assert hashes(store) == before


@pytest.mark.parametrize(
    "command",
    [
        "replay {run}",
        "replay {exploration}",
        "shrink {run}",
        "bisect {run} --good HEAD",
        "report {run}",
        "export {run}",
        "export {check}",
        "check {run} --model register",
        "convert {run} --to edn --out run.edn",
        "run --scenario {run}/scenario.toml",
        "nightly plan.toml",
    ],
)
def test_a_command_says_in_one_line_to_upgrade(store, command, capsys):
    """It takes no file for damaged, and gives no advice to remove one."""
    folders = {"run": "open", "exploration": "explore-db", "check": "check-register"}
    words = command.format(**{kind: only(store / name) for kind, name in folders.items()})

    assert run_command(words.split()) == 254

    assert REFUSAL in " ".join(capsys.readouterr().err.split())


def test_the_functions_that_load_a_store_refuse_it(store):
    """A frame without the newer nights would look complete."""
    for name in ("open", "explore-db", "check-register"):
        with pytest.raises(NewerFormat, match=REFUSAL):
            reprise.load(only(store / name))
    with pytest.raises(NewerFormat, match=REFUSAL):
        reprise.load_nights(store)


def test_serve_lists_each_folder_with_the_reason(store):
    """The page of a folder has it too."""
    site = make_app(store).test_client()

    assert site.get("/").text.count("was stored by a newer release") >= len([*store.glob("*/2*")])
    for name in ("open", "explore-db", "check-register", "nights/small"):
        page = site.get(f"/folder/{only(store / name).relative_to(store)}")
        assert REFUSAL in page.text, name
