"""When the image of a compose file is built again, and which of the user's files a run gets."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

import reprise
from reprise.cluster.systems.compose import engine, loading
from reprise.cluster.systems.compose.deployment import Container, Mount
from reprise.cluster.systems.compose.host_files import is_stored
from reprise.cluster.worlds.images.cache import CachedImage
from reprise.cluster.worlds.images.node_files import ContainerLayout, NodeFiles
from reprise.harness.errors import UserMistake
from reprise.harness.store import Store
from reprise.reports.index_page import write_index

START = "20261129T220159.897Z"


@pytest.fixture
def images(tmp_path, monkeypatch) -> dict[str, str]:
    """Name -> id in a stand-in for Docker, the oldest first. The id of a build tells its input."""
    ids = {"base:latest": "1", "other:latest": "2"}

    def docker(command, _timeout_s=0):
        match command[1:]:
            case ["images", *_]:
                return "".join(f"{name} {ids[name].split()[0]}\n" for name in reversed(ids))
            case ["build", _, "--tag", tag, *options, "--file", file, "--", _]:
                ids[tag] = " ".join([tag, *options, Path(file).read_text()])
            case ["rmi", *tags]:
                for tag in tags:
                    del ids[tag]
            case [*_, name] if name in ids:
                return json.dumps([{"Id": ids[name], "Config": {"Cmd": ["serve"]}}])
            case _:
                raise ValueError("no such image")
        return ""

    monkeypatch.setattr(engine, "output_of", docker)
    monkeypatch.setattr(loading, "resolved", lambda around: project_in(around.folder))
    write(tmp_path, "Dockerfile", "FROM base\nCOPY . .\nRUN git describe")
    return ids


def project_in(folder: Path):
    return {"services": {"db": {"build": {"context": str(folder)}}}}


def built(folder: Path) -> str:
    return engine.images_of(project_in(folder))["db"]["Id"].split()[0]


def write(folder: Path, name: str, text: str = "") -> Path:
    (file := folder / name).parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    return file


@pytest.mark.parametrize(
    "name", ["src/store/log.go", "store/log.go", ".venv/lib/log.py", ".git/refs/heads/main"]
)
def test_an_edit_gives_a_new_image_whatever_its_folder_is_called(tmp_path, images, name):
    """The user's package may even share its folder with the store."""
    Store(tmp_path / "store").create("register", START)
    write(tmp_path, name, "old")
    before = built(tmp_path)

    write(tmp_path, name, "newer")

    assert built(tmp_path) != before


def test_a_store_with_an_emptied_folder_is_still_left_out(tmp_path):
    """A replay would see a folder that its run did not."""
    Store(tmp_path / "store").create("register", START)
    (tmp_path / "store/set").mkdir()
    (tmp_path / "data/empty").mkdir(parents=True)

    assert [is_stored(tmp_path / name) for name in ("store", "data")] == [True, False]


def test_a_new_base_image_or_link_gives_a_new_image(tmp_path, images):
    """An image that the Dockerfile does not name changes nothing."""
    write(tmp_path, "v2/log.go")
    first = built(tmp_path)
    images["other:latest"] = "3"
    assert built(tmp_path) == first
    images["base:latest"] = "4"
    second = built(tmp_path)
    (tmp_path / "current").symlink_to("v2")

    assert len({first, second, built(tmp_path)}) == 3


@pytest.mark.slow
@pytest.mark.parametrize("store", ["store", "out/runs", "src/runs", "."])
def test_only_what_reprise_has_stored_is_left_out(tmp_path, tmp_path_factory, images, store):
    """That holds for builds, for the files that a run keeps, and for copies of mounts."""
    names = ["compose.yaml", "store/log.go", "src/store/index.html", "backups/20240101T000000Z/db"]
    files = {tmp_path / "Dockerfile", *(write(tmp_path, name) for name in names)}
    everything, before = {*tmp_path.rglob("*")}, built(tmp_path)
    run = Store(tmp_path / store).create("register", START)
    write_index(Store(tmp_path / store))
    write(tmp_path / store, "nights/plan/20261129T220159Z/plan.toml")
    write(tmp_path / store, "memory/plan/causes.json")
    write(tmp_path / store, "check-set/20261129T220159Z-2/results.json")
    mount = Mount(kind="bind", target="/app", source=str(tmp_path))
    db = Container(image="", image_id="", command=(), names=("db",), mounts=(mount,))
    site = ContainerLayout(
        {"db": db}, {"db": CachedImage(str(tmp_path_factory.mktemp("image")), [], 0)}, {}, str
    )
    disk = run.node("db")

    NodeFiles("db", site, disk=str(disk), beside=str(run.path / "beside")).fill(only_mounts=True)

    assert built(tmp_path) == before
    assert {*map(Path, loading.load_deployment(tmp_path / "compose.yaml").files)} == files
    assert {
        tmp_path / path.relative_to(disk / "app") for path in disk.glob("app/**/*")
    } == everything


@pytest.mark.slow
def test_each_run_from_python_sees_the_edits_before_it(tmp_path, images):
    """A script or a notebook makes many runs in one process."""
    file = write(tmp_path, "compose.yaml")
    before = loading.load_deployment(file).containers
    write(tmp_path, "log.go")

    with pytest.raises(UserMistake):
        reprise.run("no-such-workload")

    assert loading.load_deployment(file).containers != before


def test_a_kept_disk_has_only_those_mounted_files_whose_content_has_changed(tmp_path):
    """The others may be private. The originals stay."""
    originals = [write(tmp_path, f"host/{name}", "old") for name in ("touched", "edited")]
    mount = Mount(kind="bind", target="/app", source=str(tmp_path / "host"))
    db = Container(image="", image_id="", command=(), names=("db",), mounts=(mount,))
    site = ContainerLayout({"db": db}, {"db": CachedImage(str(tmp_path / "image"), [], 0)}, {}, str)
    files = NodeFiles("db", site, disk=str(tmp_path / "disk"), beside=str(tmp_path / "beside"))
    write(tmp_path, "disk/app/touched", "old")
    edited = write(tmp_path, "disk/app/edited", "new")

    files.remove_unchanged()

    assert [*edited.parent.iterdir()] == [edited]
    assert all(map(Path.exists, originals))


def test_an_ignored_file_gives_no_new_image(tmp_path, images):
    """The copy that a run has kept lacks it."""
    write(tmp_path, ".dockerignore", "private")
    before = built(tmp_path)

    write(tmp_path, "private/account")

    assert built(tmp_path) == before


def test_only_the_newest_built_images_stay(tmp_path, images):
    """The user's images stay too."""
    images |= {f"reprise-built:{number}": "5" for number in range(60)}

    new = built(tmp_path)

    newest = [f"reprise-built:{number}" for number in range(10, 60)]
    assert [*images] == ["base:latest", "other:latest", *newest, new]


def chain(folder: Path, recipe: str, **build):
    write(folder, "app/Dockerfile", recipe)
    write(folder, "lib/Dockerfile", "FROM base")
    app = {"build": {"context": str(folder / "app"), **build}}
    lib = {"build": {"context": str(folder / "lib")}, "image": "other"}
    return {"services": {"app": app, "lib": lib}}


@pytest.mark.parametrize(
    "recipe",
    [
        "from --platform=linux docker.io/library/other:latest AS other",
        "ARG NAME=other\nFROM ${NAME}",
        "FROM base\nCOPY --from=other /a /a",
        "FROM shared",
    ],
)
def test_a_service_is_built_from_todays_build_of_another(tmp_path, images, recipe):
    """The user's older image keeps its name, and nothing is built twice."""
    project = chain(tmp_path, recipe, additional_contexts={"shared": "service:lib"})
    before = engine.images_of(project)
    assert engine.images_of(project) == before
    write(tmp_path, "lib/new")

    found = engine.images_of(project)

    assert found["lib"]["Id"].split()[0] in found["app"]["Id"] != before["app"]["Id"]
    assert images["other:latest"] == "2"


def test_a_stage_is_not_taken_for_the_image_of_a_service(tmp_path, images):
    """The keys of the build become its options."""
    recipe = "FROM base AS other\nFROM other"
    project = chain(tmp_path, recipe, labels={"a": "b"}, extra_hosts=["h=10.0.0.1"], shm_size=9)

    given = engine.images_of(project)["app"]["Id"]

    assert given.endswith(f" --shm-size=9 --label=a=b --add-host=h:10.0.0.1 {recipe}")


def test_builds_that_need_each_other_are_refused(tmp_path, images):
    """A service without `image` has the name that Compose gives it."""
    project = {"name": "shop", **chain(tmp_path, "FROM other")}
    write(tmp_path, "lib/Dockerfile", "FROM shop-app")

    with pytest.raises(ValueError, match="app, lib need each other"):
        engine.images_of(project)


def test_no_test_pulls_the_image_of_a_service(images):
    """The refusal says how to run without it."""
    with pytest.raises(ValueError, match=r"service db: .*REPRISE_NO_PULL.*leave_out"):
        engine.images_of({"services": {"db": {"image": "absent"}}})
