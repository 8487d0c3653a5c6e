"""No link and no command of any kind of page is dead, wherever its folder lies."""

from __future__ import annotations

import io
import re
import shlex
import shutil
import threading
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import quote
from urllib.request import urlopen

import pytest
import ssh_lab
from browser import Browser
from firefox import running_firefox
from page_reader import follow_links, path_of, type_command

from reprise.reports.site.server import make_server

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("pages")]

PROGRAM = shlex.quote(str(Path(__file__).parents[2] / "reprise"))
SMALL = "--nodes 3 --time-limit 1 --nemesis none -o put_percent=100 -o durability=data"
JOB = f"run --compat original --seed 1 {SMALL}"
EXPLORE = (
    "explore --prepare ':>{data}/db' --run 'sh ./early.sh {data}' "
    "--check 'test $(wc -l <{data}/db) -ge $(wc -l <{output})'"
)
FILES = {
    "early.sh": "echo 1 >>$1/db; echo 1; sync $1/db",
    "stale.edn": """
        {:process 0 :type :invoke :f :write :value 1} {:process 0 :type :ok :f :write :value 1}
        {:process 0 :type :invoke :f :write :value 2} {:process 0 :type :ok :f :write :value 2}
        {:process 1 :type :invoke :f :read :value nil} {:process 1 :type :ok :f :read :value 1}
    """,
    "halts.txt": "registry: replay-changes-nothing",
    "known.txt": "",
    "plan.toml": """
        name = "n"
        keep = "1s"
        accept = "known.txt"
        shrink = "0s"
        [[entries]]
        name = "registry"
        run = "registry"
        worlds = ["sim"]
        budget = "10m"
        scenario = { bug = "B-S1", seed = 1, nodes = 3, time_limit_s = 2 }
    """,
}
MAKERS = {
    "check": "check stale.edn --model register",
    "crash states": EXPLORE,
    "night": "nightly plan.toml",
    "search": "search registry --bug B-S1 --compat original --accept halts.txt --nodes 3 "
    "--time-limit 2 --seeds 6",
    "run": f"run registry --bug B-S1 --seed 1 {SMALL}",
    "shrink": "shrink store/latest --budget 10m",
    "job": JOB,
}
"""The job is the last, so that it is ``latest``."""


def make(project: Path, words: str) -> Path:
    """Run Reprise, and return the page that it names."""
    done = type_command(f"{PROGRAM} {words}", project)
    assert done.code in (0, 1, 2), done.output
    return project / re.findall(r"store/\S+\.html", done.output)[-1]


@pytest.fixture
def made(tmp_path_factory) -> tuple[Path, dict[str, Path]]:
    """A project with a store, and one page of each kind in it. A test's commands change it."""
    project = tmp_path_factory.mktemp("pages") / "my project"
    project.mkdir()
    for name, text in FILES.items():
        (project / name).write_text(text)
    pages = {kind: make(project, words) for kind, words in MAKERS.items()}
    assert type_command(f"{PROGRAM} report store", project).code == 0
    return project, pages | {"list": project / "store/index.html"}


@pytest.fixture
def tab(request, require):
    """That of Chromium, unless the test names Firefox."""
    if getattr(request, "param", "") == "firefox":
        with running_firefox(require("firefox", "shows the pages too")) as firefox:
            yield firefox
    else:
        with Browser(require("chromium", "follows the links")) as browser:
            yield browser.tab()


@contextmanager
def serving(store: Path) -> Iterator[str]:
    server = make_server(store, "127.0.0.1", 0)
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    try:
        yield f"http://127.0.0.1:{server.port}/"
    finally:
        server.shutdown()
        thread.join()
        server.server_close()


def top_of(page: Path) -> Path:
    """Return the folder that is sent. A shrunk run is a part of its original's."""
    return page.parents[1] if page.parent.name == "shrunk" else page.parent


def download(site: str, store: Path, page: Path, downloads: Path) -> Path:
    """Unpack the zip of the folder of `page`, and return the page in there."""
    top = top_of(page)
    folder = quote(str(top.relative_to(store)))
    with urlopen(f"{site}zip/{folder}") as answer:
        zipfile.ZipFile(io.BytesIO(answer.read())).extractall(downloads)
    return downloads / page.relative_to(top.parent)


@contextmanager
def without(store: Path) -> Iterator[None]:
    """Take `store` away, as on the machine of a colleague."""
    hidden = store.rename(store.with_name("hidden"))
    try:
        yield
    finally:
        shutil.rmtree(store, ignore_errors=True)
        hidden.rename(store)


def assert_commands_work(folders: dict[str, Path], project: Path) -> None:
    """Type each command in its folder. Those that repeat a failure must show it again."""
    for command, folder in folders.items():
        done = type_command(command, folder)
        (project / "known.txt").write_text("")
        is_new_verdict = re.search(r"reprise'? (run|check|explore) ", command)
        had_no_time = " shrink " in command and "the budget ended" in done.output
        assert had_no_time or done.code == (1 if is_new_verdict else 0), f"{command}\n{done.output}"


def read_sent(tab, page: Path) -> dict[str, Path]:
    """Follow the links of a sent page, and return the folder in which to type each command."""
    pages = follow_links(tab, page.as_uri(), within=f"{top_of(page).as_uri()}/")
    assert pages[page.as_uri()]
    return {one: path_of(address).parent for address, commands in pages.items() for one in commands}


@pytest.mark.parametrize(
    ("tab", "is_typed"), [("chromium", True), ("firefox", False)], indirect=["tab"]
)
def test_no_link_and_no_command_is_dead(made, tab, is_typed, tmp_path):
    """That holds in the store, through ``latest``, under ``serve``, in a zip and after ``keep``.

    The commands are the same in both browsers, so they are typed once.
    """
    project, pages = made
    store = project / "store"
    within = f"{store.as_uri()}/"

    stored = follow_links(tab, *(page.as_uri() for page in pages.values()), within=within)
    latest = follow_links(tab, f"{within}latest/summary.html", within=f"{within}latest/")
    with serving(store) as site:
        served = follow_links(tab, site, within=site)
        sent = [
            download(site, store, page, tmp_path / kind)
            for kind, page in pages.items()
            if kind != "list"
        ]
    commands = {command for page in stored.values() for command in page}
    assert {
        command for page in (*latest.values(), *served.values()) for command in page
    } == commands
    assert all(any(page.parent.glob("runs/*/*")) for page in (pages["job"], pages["search"]))
    assert_commands_work(dict.fromkeys(commands if is_typed else (), project), project)

    with without(store):
        for page in sent:
            folders = read_sent(tab, page)
            assert_commands_work(folders if is_typed else {}, project)

    deleted, pages["night"] = pages["night"], make(project, MAKERS["night"])
    assert not deleted.exists()
    kept = follow_links(tab, pages["list"].as_uri(), within=within)
    typed_again = kept[pages["night"].as_uri()] if is_typed else ()
    assert_commands_work(dict.fromkeys(typed_again, project), project)


@pytest.mark.parametrize("world", ["docker", "ssh"])
def test_a_job_on_other_hosts_is_whole_too(world, tab, require, tmp_path):
    """Its commands work from its zip."""
    where = ["--world", world]
    if world == "docker":
        require("docker", "runs the nodes")
    else:
        reach = ssh_lab.lab().reach()
        where += ["--hosts", ",".join(reach.hosts[:3]), "--ssh-key", reach.key]
        where += ["--known-hosts", reach.known_hosts]
    page, store = make(tmp_path, f"{JOB} {shlex.join(where)}"), tmp_path / "store"
    with serving(store) as site:
        follow_links(tab, site, within=site)
        sent = download(site, store, page, tmp_path / "a/Downloads")

    with without(store):
        assert_commands_work(read_sent(tab, sent), tmp_path)
