"""The addresses of `reprise serve`: what they send, and what they refuse."""

from __future__ import annotations

import io
import json
import zipfile
from pathlib import Path

import pytest
from flask.testing import FlaskClient
from synthetic_runs import synthetic_run

from reprise.commands.cli import main
from reprise.harness.run_result import RunResult
from reprise.harness.store import RunFolder, Store
from reprise.reports.index_page import IndexRow, index_rows
from reprise.reports.results.run_data import load
from reprise.reports.site.comparison import compare
from reprise.reports.site.search import matching
from reprise.reports.site.server import make_app

pytestmark = pytest.mark.slow


@pytest.fixture
def run(tmp_path: Path) -> RunFolder:
    """A run in a store, and a file beside the store."""
    (tmp_path / "secret.txt").write_text("not for the browser")
    data = synthetic_run(False, operations=20)
    folder = Store(tmp_path / "store").create("named", "20260102T000000.000Z")
    folder.write_scenario(data.scenario)
    folder.write_results(
        RunResult.from_json({**data.results.as_json(), "environment": {"code": "1.2"}})
    )
    return folder


@pytest.fixture
def client(run: RunFolder) -> FlaskClient:
    """Asks the site as a browser on this machine does."""
    asking = make_app(run.path.parents[1]).test_client()
    asking.environ_base["HTTP_HOST"] = "127.0.0.1"
    return asking


def test_a_file_and_its_folder_are_sent(client: FlaskClient, run: RunFolder) -> None:
    """Text is text, and the archive holds every file below the name of the run."""
    with client.get("/files/named/20260102T000000.000Z/scenario.toml") as file:
        assert file.data == run.scenario.read_bytes()
        assert file.mimetype == "text/plain"
    with client.get("/zip/named/20260102T000000.000Z") as archive:
        content = archive.data
    with zipfile.ZipFile(io.BytesIO(content)) as packed:
        assert sorted(packed.namelist()) == [
            f"{run.start_time}/{name}" for name in ("results.json", "scenario.toml")
        ]


@pytest.mark.parametrize(
    "path", ["../secret.txt", "%2e%2e/secret.txt", "named/../../secret.txt", "link", "%00", "named"]
)
def test_nothing_outside_the_store_is_read(client: FlaskClient, run: RunFolder, path: str) -> None:
    """Steps upwards, links out of the store, and folders are no files of it."""
    (run.path.parents[1] / "link").symlink_to(run.path.parents[2] / "secret.txt")
    answer = client.get(f"/files/{path}")

    assert answer.status_code == 404
    assert b"not for" not in answer.data


def test_a_picture_is_drawn_on_demand(client: FlaskClient, run: RunFolder) -> None:
    """The store stays as it was; a run without a history has no picture."""
    address = "/picture/named/20260102T000000.000Z/rate.png"
    assert client.get(address).status_code == 404

    run.history.write_text('{"time_ns":1,"f":"read"}\n{"time_ns":9,"type":"ok","f":"read"}\n')
    assert client.get(address).data.startswith(b"\x89PNG")
    assert not (run.path / "rate.png").exists()


def test_two_runs_begin_with_the_options_that_differ(client: FlaskClient, run: RunFolder) -> None:
    """Each option has a line, so that the one that differs stands alone."""
    other = Store(run.path.parents[1]).create("named", "20260103T000000.000Z")
    for folder, sync in ((run, "always"), (other, "never")):
        folder.write_scenario(f'workload = "set"\noptions = {{ keys = 3, sync = "{sync}" }}\n')
    page = client.get(f"/compare?run=named/{run.start_time}&run=named/{other.start_time}").text
    first = page.partition("<tbody>")[2].partition("</tbody>")[0]

    assert "<td>-o sync</td><td>always</td><td>never</td>" in first
    assert "keys" not in first


def test_two_runs_are_compared(run: RunFolder) -> None:
    """Facts have readable names and units, and operations are counted by their end."""
    other = Store(run.path.parents[1]).create("named", "20260103T000000.000Z")
    other.write_scenario('workload = "set"\n')
    for folder, end_us, healed_ns in ((run, 3, 5), (other, 7, 2_000_000)):
        folder.write_results(
            RunResult.from_json(
                {"valid": True, "facts": {"healed_at_ns": healed_ns, "faults": {"cut": 2}}}
            )
        )
        folder.history.write_text(
            f'{{"time_ns":1000,"f":"read"}}\n{{"time_ns":{end_us}000,"type":"ok","f":"read"}}\n'
            '{"f":"add"}\n'
        )

    found = compare(load(run.path), load(other.path))

    assert [(fact.name, fact.left, fact.right) for fact in found.facts] == [
        ("healed at", "5 ns", "2 ms"),
        ("faults: cut", "2", "2"),
    ]
    assert [(latency.name, latency.left, latency.right) for latency in found.latencies] == [
        ("add info", "1", "1"),
        ("read ok", "1", "1"),
        ("read median", "2 µs", "6 µs"),
        ("read 99 %", "2 µs", "6 µs"),
    ]
    assert [operation.differs for operation in found.operations] == [False, True, False]
    assert found.parts_at.startswith("event 1,")


def test_another_name_of_the_host_is_refused(client: FlaskClient) -> None:
    """A page from elsewhere whose name leads to this machine gets nothing."""
    assert client.get("/", headers={"Host": "runs.example"}).status_code == 400


@pytest.mark.parametrize(
    ("wanted", "found"),
    [
        ({}, 1),
        ({"q": "HALTED replaying"}, 1),
        ({"q": "halted nowhere"}, 0),
        ({"q": "halted; after: a partition"}, 1),
        ({"verdict": "invalid", "version": "1.2", "since": "2026-01-02", "until": "2026-01-02"}, 1),
        ({"since": "2026-01-03"}, 0),
        ({"workload": "set"}, 0),
        ({"q": "invalid"}, 1),
        ({"q": "valid"}, 0),
        ({"q": "named valid"}, 0),
        ({"q": "2026-01-02 00:00"}, 1),
        ({"q": "2026-01-03"}, 0),
        ({"q": "/srv/store/named/20260102T000000.000Z/report.html"}, 1),
        ({"q": "20260102T00"}, 1),
    ],
)
def test_search(run: RunFolder, wanted: dict[str, str], found: int) -> None:
    """Words look into the cause too; filters are exact, and dates include their days."""
    assert len(matching(index_rows(Store(run.path.parents[1])), wanted)) == found


@pytest.mark.parametrize(
    ("words", "seeds"),
    [
        ("seed 4", ["4"]),
        ("INVALID  set on sim, seed 41:", ["41"]),
        ("B-S1", ["14"]),
        ("seed 1", []),
    ],
)
def test_a_number_finds_only_itself(words: str, seeds: list[str]) -> None:
    """Neither a longer number nor a part of the start time is that seed."""
    rows = [
        IndexRow(
            verdict="invalid",
            workload="set",
            world="sim",
            seed=seed,
            name="set",
            started="20260104T040404.004Z",
            remark="entry 4 was lost",
            link="",
            planted=bug,
        )
        for seed, bug in (("4", ""), ("14", "B-S1 (halts)"), ("41", "B-S12"))
    ]

    assert [row.seed for row in matching(rows, {"q": words})] == seeds


def test_a_run_is_found_by_its_cause_and_a_night_by_its_bug(run: RunFolder) -> None:
    """A night that only remembers a bug which was fixed before is not found by it."""
    store = Store(run.path.parents[1])
    for night, is_history in (("20260103T000000Z", False), ("20260104T000000Z", True)):
        (folder := store.root / "nights/plan" / night).mkdir(parents=True)
        bugs = [{"name": "shy-eagle", "is_history": is_history}]
        (folder / "results.json").write_text(json.dumps({"ended": True, "bugs": bugs}))

    def found(words: str) -> list[str]:
        return [row.started for row in matching(index_rows(store), {"q": words})]

    assert found("shy-eagle") == ["20260103T000000Z"]
    assert found(load(run.path).causes[0]) == [run.start_time]


def test_serve_refuses_a_store_that_is_not_there(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """One line, and no server."""
    assert main(["serve", "--store", str(tmp_path / "none")]) == 254
    assert "there is no such store" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"nodes": ["n1"], "faults_struck": [{"fault": "cut", "at_ns": 1}]}, "1 node, partition"),
        ({"search": {"seeds": 40}}, "search of 40 seeds"),
    ],
)
def test_runs_of_one_name_are_told_apart(
    client: FlaskClient, run: RunFolder, fields: dict[str, object], words: str
) -> None:
    """The list and the page of a run say what it did, and the search finds these words."""
    run.write_results(RunResult.from_json({**run.read_results().as_json(), **fields}))

    assert f"<small>{words}</small>" in client.get("/", query_string={"q": words}).text
    assert f"named: {words}" in client.get(f"/folder/named/{run.start_time}").text
