"""Which libraries a checkout fetches before a run, and what it says if it cannot."""

import re
from pathlib import Path

import pytest

from cluster.systems import named_libraries as ahead
from cluster.systems import optional_libraries
from cluster.systems.named_libraries import named_libraries
from cluster.systems.optional_libraries import LIBRARIES
from commands.cli import main

ROOT = Path(__file__).parents[3]


@pytest.mark.parametrize(
    ("text", "libraries"),
    [
        ("def read(self):\n    import asyncpg", {"asyncpg"}),
        ("import os.path, pandas as pd, kazoo.client", {"pandas", "kazoo"}),
        ("from nats.js import api", {"nats"}),
        ("from mine import docker", set()),
        ("requests = 1  # import flask", set()),
        ("class Client(reprise.HttpClient): ...", {"httpx"}),
        ("from cluster.systems.postgresql import Client", {"asyncpg"}),
        ('[sys.executable, "-m", "flask", "run"]', {"flask"}),
        ('HERE / "app" / "web.py"', {"flask", "pymysql"}),
        ('"-m", "app.web"', {"flask", "pymysql"}),
        ("sh ./start.sh", {"flask", "pymysql"}),
    ],
)
def test_libraries_are_found_in_a_text_and_in_the_scripts_that_it_names(tmp_path, text, libraries):
    """A file that nothing names does not count."""
    (tmp_path / "app").mkdir()
    (tmp_path / "app/web.py").write_text("import flask\nfrom . import tables")
    (tmp_path / "app/tables.py").write_text("import pymysql, web")
    (tmp_path / "app/plots.py").write_text("import matplotlib")
    (tmp_path / "start.sh").write_text('exec "$PYTHON" app/web.py')

    assert named_libraries(text, tmp_path) == libraries


def test_the_system_of_the_tutorial_needs_none():
    """Not even in the checkout, where our own packages are beside it."""
    assert named_libraries((ROOT / "commands/templates/system.py").read_text(), ROOT) == set()


def test_each_optional_library_is_locked_and_not_part_of_the_first_start():
    """Else it would come in any version, or cost every user's time."""
    first, everything = (
        set(re.findall(r"(?m)^([\w-]+)==", (ROOT / lock).read_text()))
        for lock in ("requirements.lock", "requirements-dev.lock")
    )

    assert set(" ".join(LIBRARIES.values()).split()) <= everything - first


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "library"),
    [
        ("run set --world docker", "docker"),
        ("run lifecycle", "cryptography"),
        ("run set --system postgresql", "asyncpg"),
        ("run set --system ./mine.py", "httpx"),
        ("run set --system ./compose.yaml", "dns, yaml"),
        ("export", "matplotlib, pandas"),
    ],
)
def test_without_a_network_a_command_ends_before_its_run(
    tmp_path, monkeypatch, capsys, words, library
):
    """One line names the library, and what to do."""
    for module in (ahead, optional_libraries):
        monkeypatch.setattr(module, "can_fetch", lambda: True)
        monkeypatch.setattr(module, "is_installed", lambda _library: False)
    monkeypatch.setattr(optional_libraries, "_install", lambda _libraries: False)
    monkeypatch.setattr(optional_libraries, "_failed", set())
    monkeypatch.chdir(tmp_path)
    Path("mine.py").write_text("def later():\n    import httpx")
    Path("compose.yaml").touch()

    assert main(words.split()) == 254
    refusal = capsys.readouterr().err.splitlines()[-1]
    assert f"needs {library}, which could not be fetched; with a network, run: " in refusal
    assert not Path("store").exists()
