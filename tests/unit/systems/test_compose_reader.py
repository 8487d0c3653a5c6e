"""What a resolved compose file means, and how the files of its images are kept apart."""

from __future__ import annotations

import fcntl
import io
import os
import tarfile
from pathlib import Path

import msgspec
import pytest

from reprise.cluster.systems.compose.composed import composed
from reprise.cluster.systems.compose.reader import check, deployment_of
from reprise.cluster.systems.compose.shared_networks import SharedNetworks
from reprise.cluster.systems.services import client_nodes, named_groups
from reprise.cluster.worlds.disks.directory_tree import DirectoryTree
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.images.cache import CachedImage, make_room
from reprise.cluster.worlds.images.installed import installed_parts
from reprise.cluster.worlds.images.node_files import FILLED, ContainerLayout, NodeFiles
from reprise.cluster.worlds.linux.archives import unpack

REDIS = {"x-reprise": {"protocol": "redis"}}


def read(services, **top):
    services = {name: {"image": "my-postgres", **keys} for name, keys in services.items()}
    project = {"services": services, **top}
    check(project)
    usual = {"Entrypoint": ["enter"], "Cmd": ["serve"]}
    images = {name: {"Id": keys["image"], "Config": usual} for name, keys in services.items()}
    return deployment_of(project, images)


def system(services, **top):
    return composed(read(services, **top), Path("/project/compose.yaml"))


def member(name, kind=tarfile.DIRTYPE, **more):
    made = tarfile.TarInfo(name)
    for key, value in {"type": kind, "mode": 0o755, **more}.items():
        setattr(made, key, value)
    return made


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"privileged": True}, "service db: privileged is refused"),
        ({"network_mode": "host"}, "network_mode: host is refused"),
        ({"pid": "host"}, "pid: host is refused"),
        ({"devices": ["/dev/sda"]}, "devices is refused"),
        ({"volumes": ["/var/run/docker.sock:/s:ro"]}, "the Docker socket"),
        ({"volumes": ["/run:/host"]}, "/run is refused"),
        ({"volumes": ["theirs:/data"]}, "theirs is external"),
        ({"networks": {"a": {"ipv4_address": "10.0.0.2"}}, "command": "10.0.0.2"}, "ipv4_address"),
        ({"x-reprise": {"protocl": "redis"}}, "has no key 'protocl'"),
        ({"x-reprise": {"protocol": "redis", "port": "x"}}, "port: 'x' is not allowed"),
        ({"x-reprise": "redis"}, "x-reprise must have keys"),
        ({}, "add to db the line `x-reprise: {protocol: postgresql}`"),
    ],
)
def test_what_cannot_run_is_refused_by_name(keys, message):
    """The message has the key."""
    with pytest.raises(ValueError, match=message):
        system({"db": keys}, volumes={"theirs": {"external": True}})


def test_fixed_addresses_give_the_run_its_subnet():
    """Other nodes get free addresses of it, and no address may be taken twice."""
    fixed = {"networks": {"default": {"ipv4_address": "10.5.0.2"}}}
    networks = {"default": {"ipam": {"config": [{"subnet": "10.5.0.0/16"}]}}}

    found = read({"app": {}, "db": fixed}, networks=networks)

    assert [container.address for container in found.containers.values()] == [
        "10.5.0.3",
        "10.5.0.2",
    ]
    assert found.notes == ()
    with pytest.raises(ValueError, match=r"ipv4_address: app has 10\.5\.0\.2 too"):
        read({"app": fixed, "db": fixed}, networks=networks)


def test_a_database_keeps_its_folder_inside_a_mount_of_the_whole_project():
    """Otherwise its power loss would take nothing. A volume still covers what is below it."""
    app = {"volumes": ["/p:/app", "/app/logs"]}
    db = {"volumes": ["/p/conf:/conf:ro", "/p/data:/data", "/p/logs/db:/logs"]}

    found = read({"app": app, "db": db}).containers.values()

    shared = {
        mount.target: mount.kept_by
        for container in found
        for mount in container.mounts
        if mount.kept_by
    }
    assert shared == {"/app/data": ("db", "/data"), "/conf": ("app", "/app/conf")}


def test_nodes_of_one_network_are_on_one_side_of_a_partition():
    """That is the side of the database, even if the network is another's."""
    services = {"vpn": {}, "db": {**REDIS, "network_mode": "service:vpn"}, "a": {}, "b": {}}
    shared = SharedNetworks(read(services).containers)

    hit = shared.links_hit([(source, other) for source in ("db", "a") for other in ("vpn", "b")])

    assert hit == [("db", "b"), ("vpn", "b"), ("a", "b")]
    assert shared.between_owners(hit) == hit[1:]
    assert shared.nodes_hit(["vpn"]) == ["db", "vpn"]


def test_keys_without_effect_are_named():
    """Also one that Compose gets in the future."""
    keys = {"new_key": 1, "deploy": {"replicas": 1, "resources": {"limits": {"cpus": 1}}}}

    assert read({"db": keys}).notes == ("keys without effect: deploy.resources, new_key",)


def test_the_short_forms_of_compose_1_mean_the_same_as_the_long_ones():
    """Later versions of Compose expand them."""
    short = {"command": "a 'b c'", "entrypoint": "", "volumes": ["/h:/d:ro"]}
    short |= {"healthcheck": {"test": "ok", "interval": "90s"}, "extra_hosts": ["h:::1"]}
    volume = {"type": "bind", "source": "/h", "target": "/d", "read_only": True}
    long = {"command": ["a", "b c"], "entrypoint": [], "volumes": [volume]}
    long |= {"healthcheck": {"test": ["CMD-SHELL", "ok"], "interval": "1m30s"}}

    assert read({"db": short}) == read({"db": {**long, "extra_hosts": ["h=::1"]}})
    assert read({"db": short}).containers["db"].command == ("a", "b c")


def test_nodes_are_grouped_by_image_and_settings():
    """Replicas are nodes, a job stands alone and is spared, and clients go where they are sent."""
    waits = {"depends_on": {"init": {"condition": "service_completed_successfully"}}}
    kind = system({"db": {**REDIS, "scale": 2, **waits}, "init": {}, "watch-a": {}, "watch-b": {}})

    groups = {"system": ("db-1", "db-2"), "init": ("init",), "watch": ("watch-a", "watch-b")}
    assert named_groups(kind) == groups
    assert kind.services["init"].faults == []


def test_a_named_group_may_have_nodes_without_clients():
    """A replica counts for majorities, but is not asked."""
    primary = {"x-reprise": {"protocol": "redis", "group": "db"}}
    kind = system({"primary": primary, "replica": {"x-reprise": {"group": "db"}}})

    assert named_groups(kind) == {"system": ("primary", "replica")}
    assert client_nodes(kind(), 2) == ("primary",)


def test_a_shared_volume_is_on_the_disk_of_the_node_that_serves():
    """Otherwise its power losses would take nothing."""
    found = read({"backup": {"volumes": ["v:/from"]}, "db": {**REDIS, "volumes": ["v:/data"]}})

    assert found.containers["db"].mounts[0].kept_by is None
    assert found.containers["backup"].mounts[0].kept_by == ("db", "/data")


def test_folders_for_data_are_not_taken_for_installed_programs():
    """No power loss would reach them."""
    names = ["usr", "usr/lib", "usr/share", "usr/share/doc", "usr/share/db", "var/lib", "opt"]
    members = [*map(member, names), member("usr/share/db/state", uid=70)]
    members += [member("opt/server", tarfile.REGTYPE, size=1 << 24)]
    members += [member("opt/table", tarfile.REGTYPE, size=1 << 24, mode=0o600)]

    assert installed_parts(members) == ["/opt/server", "/usr/lib", "/usr/share/doc"]


@pytest.mark.parametrize("name", ["../outside/file", "link/file"])
def test_an_image_cannot_write_outside_its_folder(tmp_path, name):
    """Neither by a name nor through a link."""
    (outside := tmp_path / "outside").mkdir()
    with tarfile.open(fileobj=(data := io.BytesIO()), mode="w") as archive:
        archive.addfile(member("link", tarfile.SYMTYPE, linkname=str(outside)))
        archive.addfile(member(name, tarfile.REGTYPE))

    with tarfile.open(fileobj=io.BytesIO(data.getvalue())) as archive, pytest.raises(WorldFailed):
        unpack(archive, tmp_path / "root", as_image=True)

    assert not [*outside.iterdir()]


def test_a_disk_is_filled_within_itself_and_damaged_only_where_the_node_wrote(tmp_path):
    """An absolute link of the image leads to a folder of the node."""
    outside, image, disk = (tmp_path / name for name in ("outside", "image", "disk"))
    for folder in (outside, image, disk):
        folder.mkdir()
    (image / "etc").symlink_to(outside)
    containers = read({"db": {"volumes": ["/etc/data"]}}).containers
    site = ContainerLayout(
        containers, {"db": CachedImage(str(image), [], 0)}, {"db": "10.0.0.1"}, str
    )

    NodeFiles("db", site, disk=str(disk), beside=str(tmp_path / "beside")).fill()
    (disk / "log").write_text("new")
    os.utime(disk / "log", (0, (disk / FILLED).stat().st_mtime + 1))

    assert not [*outside.iterdir()]
    assert "10.0.0.1 db" in Path(f"{disk}{outside}/hosts").read_text()
    assert DirectoryTree(disk, tmp_path / "kept").files() == {"log": 3}


def test_the_cache_drops_the_oldest_images_that_are_not_in_use(tmp_path):
    """It stops at its bound."""
    for age, name in enumerate(("used", "old", "new")):
        (tmp_path / name).mkdir()
        (about := tmp_path / name / "image.json").write_bytes(
            msgspec.json.encode(CachedImage("", [], 5))
        )
        os.utime(about, (age, age))

    with (tmp_path / "used/image.json").open() as used:
        fcntl.flock(used, fcntl.LOCK_SH)
        make_room(tmp_path, 10)

    assert {path.name for path in tmp_path.iterdir()} == {"used", "new"}
