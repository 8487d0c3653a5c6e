"""What the tests of several earlier releases share. A release is named by its commit."""

from __future__ import annotations

import json
import tarfile
from pathlib import Path

import offered

import reprise
from reprise.cluster.worlds.linux.archives import unpack
from reprise.commands.cli.error_handling import run_command
from reprise.harness.store import Store
from reprise.reports.loading import write_report

HERE = Path(__file__).parent
SHORT = ["--time-limit", "1", "--rate", "20", "--nemesis", "none", "--quiet"]


def unpacked_store(release, folder):
    """Unpack the files of `release` into `folder`, and return its store."""
    with tarfile.open(HERE / f"store_{release}.tar.gz") as archive:
        unpack(archive, folder)
    return folder / "store"


def only(folder):
    (entry,) = folder.iterdir()
    return entry


def no_longer_offered(release):
    """Return the commands, options, keys, routes and names of `release` that are gone."""
    return set((HERE / f"offered_{release}.txt").read_text().splitlines()) - set(offered.lines())


def printed_json(words, capsys):
    """Run a command, and return its JSON."""
    run_command([*map(str, words), "--json"])
    return json.loads(capsys.readouterr().out.splitlines()[-1])


def fields_missing_in(objects, release):
    """Return the fields of `release` that each JSON object lacks, by its name."""
    lines = (HERE / f"json_fields_{release}.txt").read_text().splitlines()
    recorded = dict(line.split(": ") for line in lines)
    missing = {name: set(recorded[name].split()) - set(found) for name, found in objects.items()}
    return {name: fields for name, fields in missing.items() if fields}


def missing_fields(commands, capsys, release):
    """Run each command; return the fields of `release` that its JSON lacks, by its name."""
    printed = {name: printed_json(words, capsys) for name, words in commands.items()}
    return fields_missing_in(printed, release)


def _name_and_word(run):
    return run[0], str(run[1]).lower()


def read_and_render(store, plotted=None):
    """Assert that each run is read whole and rendered. Return the sorted names and verdicts.

    Plots take seconds, so `plotted` may name the runs that get them.
    """
    runs = Store(store).runs()
    for run in runs:
        assert json.loads(run.results.read_text()) == dict(run.read_results()), run.path
        assert run.read_history().operations, run.path
        assert run.read_trace(), run.path
        run.report.unlink(missing_ok=True)  # a search renders only the runs that it shows
        if plotted is None or run.test_name in plotted:
            assert run_command(["report", str(run.path)]) == 0, run.path
        else:
            write_report(run)
        assert run.report.exists(), run.path
    return sorted(
        ((run.test_name, reprise.load(run.path).valid) for run in runs), key=_name_and_word
    )


def replayed(run, capsys, *options):
    """Replay `run`, which must succeed, and return the JSON of that."""
    exit_code = run_command(["replay", str(run), "--json", "--quiet", *options])
    printed = capsys.readouterr()
    assert exit_code == 0, printed
    return json.loads(printed.out.splitlines()[-1])
