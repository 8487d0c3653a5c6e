"""Where the image of a system in containers comes from."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import pytest

from reprise.cluster.worlds.hosts.docker.system_image import ImageSource
from reprise.cluster.worlds.system.programs import portable
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.run.images import image_source, image_sources
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario


def source(system: str, **options: Any) -> ImageSource:
    scenario = Scenario(workload="set", system=system, world="docker", options=options)
    return image_source(scenario, load_system(system)())


def test_an_option_replaces_what_the_system_says(tmp_path: Path, monkeypatch: Any) -> None:
    """A Dockerfile is beside the system's file, and one in an option beside the user."""
    monkeypatch.chdir(tmp_path)
    file = tmp_path / "folder" / "db.toml"
    file.parent.mkdir()
    file.write_text('[system]\nprotocol = "redis"\ncommand = ["db"]\ndockerfile = "D"\n')

    assert source("redis").install == "apt-get install redis-server"
    assert source("redis", image="redis:7") == ImageSource(image="redis:7")
    assert source(str(file)).dockerfile == f"{tmp_path}/folder/D"
    assert source(str(file), dockerfile="E") == ImageSource(dockerfile=f"{tmp_path}/E")
    with pytest.raises(UserMistake, match="not both"):
        source("redis", image="redis:7", dockerfile="E")


def test_a_service_has_its_own_image_or_that_of_the_system(tmp_path: Path) -> None:
    """An option replaces only the latter."""
    file = tmp_path / "db.toml"
    keys = {"plain": "", "pulled": 'image = "etcd:3"', "installed": 'install = "get it"'}
    file.write_text(
        '[system]\nprotocol = "redis"\ncommand = ["db"]\nimage = "db:1"\n'
        + "".join(f'[services.{name}]\ncommand = ["x"]\n{key}\n' for name, key in keys.items())
    )
    scenario = Scenario(workload="set", system=str(file), world="docker", options={"image": "db:2"})

    assert image_sources(scenario, load_system(str(file))()) == {
        "system": ImageSource(image="db:2"),
        "plain": ImageSource(image="db:2"),
        "pulled": ImageSource(image="etcd:3"),
        "installed": ImageSource(install="get it"),
    }


def test_python_has_its_usual_name_elsewhere() -> None:
    """The template starts its server with the Python of the harness, which a container lacks."""
    assert portable([sys.executable, "x.py"]) == ["python3", "x.py"]
    assert portable(["redis-server"]) == ["redis-server"]
