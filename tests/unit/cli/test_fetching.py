"""Which libraries a checkout has from its first start, and when it fetches the others."""

import re
import tomllib
from pathlib import Path
from subprocess import CompletedProcess

import pytest

from reprise.commands.campaign.extras import CLIENTS
from reprise.commands.cli import main
from reprise.harness import fetching

ROOT = Path(__file__).parents[3]
FIRST_START = set(re.findall(r"(?m)^([\w-]+)==", (ROOT / "requirements.lock").read_text()))
HEAVY = {"distributed", "matplotlib", "numba", "pandas", "pyarrow"}


@pytest.fixture
def asked(tmp_path, monkeypatch):
    """What a checkout without the heavy libraries asks of an installer that fails."""
    packages = []

    def install(wanted):
        packages.extend(wanted)
        return CompletedProcess([], 254, "", "reprise: could not install: no route\n")

    monkeypatch.setattr(fetching, "_is_checkout", lambda: True)
    monkeypatch.setattr(fetching, "is_installed", lambda library: library not in HEAVY)
    monkeypatch.setattr(
        "reprise.commands.campaign.nightly.night.is_installed", fetching.is_installed
    )
    monkeypatch.setattr(fetching, "_install", install)
    monkeypatch.chdir(tmp_path)
    return packages


def test_the_first_start_has_every_library_but_the_heavy_ones():
    """So a system may import any client that Reprise ships."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    extras = [line for lines in project["optional-dependencies"].values() for line in lines]
    needed = {re.match(r"[\w-]+", line)[0] for line in (*project["dependencies"], *extras)}

    assert needed - FIRST_START == {*HEAVY, "reprise-harness"}
    assert {fetching._PACKAGES.get(module, module) for module in CLIENTS.values()} < FIRST_START


def test_the_first_start_needs_no_compiler():
    """Each library has a wheel for Linux on x86-64, but for one that is plain Python."""
    locked = tomllib.loads((ROOT / "uv.lock").read_text())["package"]
    fitting = re.compile(r"none-any|manylinux.*x86_64")
    with_wheel = {
        package["name"]
        for package in locked
        if any(fitting.search(wheel["url"]) for wheel in package.get("wheels", ()))
    }

    assert FIRST_START - with_wheel == {"pysyncobj", "pywin32"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "libraries"),
    [("export", ["matplotlib", "pandas"]), ("search set --scheduler local", ["distributed"])],
)
def test_a_command_whose_fetch_fails_ends_before_its_work(asked, capsys, words, libraries):
    """Its last line has the reason of the installer."""
    assert main(words.split()) == 254
    assert capsys.readouterr().err.splitlines()[-1] == "reprise: could not install: no route"
    assert asked == libraries
    assert not Path("store").exists()


@pytest.mark.long("installations")
@pytest.mark.slow
def test_a_night_fetches_nothing_for_its_trends(asked):
    """A second night would draw them."""
    plan = 'name = "small"\n[[entries]]\nname = "set"\nrun = "set"\nbudget = "30s"\n'
    Path("plan.toml").write_text(plan)

    assert [main(["nightly", "plan.toml"]) for _ in range(2)] == [0, 0]
    assert asked == []
