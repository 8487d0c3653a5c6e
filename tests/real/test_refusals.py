"""Missing programs and permissions are reported in one line with a remedy, before anything starts.

The command runs in a process of its own with another PATH, another daemon, a /dev without FUSE, or
in a user namespace without root.
"""

from __future__ import annotations

import os
import re
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from lacking_machine import NO_COMPILER, NO_FUSE, NO_MTAB, NO_PTRACE, NO_ROOT, NO_USER_NAMESPACES

from reprise import cluster

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("runs")]

ROOT = Path(cluster.__file__).parent.parent
SYSTEM = ("--system", "redis", "--nemesis", "kill", "--quiet")


def refusal(tmp_path: Path, *words: str, front: tuple[str, ...] = (), **changes: str) -> str:
    """The one line with which a run of `words` is refused; `front` stands before the command,
    `changes` in its environment.
    """
    store = tmp_path / "store"
    command = [
        sys.executable,
        "-m",
        "reprise.commands.cli",
        "run",
        "register",
        "--store",
        str(store),
    ]
    done = subprocess.run(
        [*front, *command, *words],
        cwd=ROOT,
        env={**os.environ, **changes},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 254, done
    assert not store.exists()
    [line] = [line for line in done.stderr.splitlines() if "reaching" not in line]
    return line


@pytest.fixture
def closed_port() -> Iterator[str]:
    """An address on loopback that the test holds, and where nothing listens."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{held.getsockname()[1]}"


def needs_root(require: Callable[[str, str], str]) -> None:
    require("namespaces", "takes something away from a process of its own")


def test_a_daemon_that_cannot_be_used_is_refused(
    tmp_path: Path, closed_port: str, require: Callable[[str, str], str]
) -> None:
    """It does not run, it is reached over TCP, or the user may not connect: each has its own
    message.
    """
    needs_root(require)
    nowhere = f"unix://{tmp_path}/none.sock"
    closed = tmp_path / "closed.sock"
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(str(closed))
    closed.chmod(0)

    line = refusal(tmp_path, "--world", "docker", DOCKER_HOST=nowhere)
    assert "does not answer" in line or "not installed" in line
    assert "; try: " in line
    line = refusal(tmp_path, "--world", "docker", DOCKER_HOST=f"tcp://{closed_port}")
    assert "another machine's daemon" in line
    assert "try: unset DOCKER_HOST" in line
    script = "from reprise.cluster.worlds.hosts.docker.daemon import connect; connect()"
    done = subprocess.run(
        ["unshare", "--user", sys.executable, "-c", script],
        cwd=ROOT,
        env={**os.environ, "DOCKER_HOST": f"unix://{closed}"},
        capture_output=True,
        text=True,
        check=False,
    )
    listener.close()
    assert f"this user may not connect to the Docker daemon at {closed}" in done.stderr


def test_faults_in_containers_need_root(tmp_path: Path, require: Callable[[str, str], str]) -> None:
    """In a user namespace without root the world docker is refused; sudo is the remedy."""
    needs_root(require)

    line = refusal(tmp_path, "--world", "docker", front=("unshare", "--user"))
    assert "only root may" in line
    assert "try: sudo" in line


def test_a_program_that_is_missing_is_named(
    tmp_path: Path, require: Callable[[str, str], str]
) -> None:
    """Without nft no link can be cut, without fusermount3 no disk be mounted: the package
    is named.
    """
    needs_root(require)

    hidden = 'mount --bind /dev/null "$(command -v nft)"; exec "$@"'
    front = ("unshare", "--mount", "sh", "-c", hidden, "sh")
    line = refusal(tmp_path, "--world", "docker", front=front)
    assert "nft is missing" in line
    assert "try: apt-get install -y nftables" in line
    require("fuse", "mounts disks that lose power")
    line = refusal(tmp_path, "--world", "local", "-o", "disk=mounted", PATH=str(tmp_path))
    assert "fusermount3 is missing" in line
    assert "try: apt-get install -y fuse3" in line


def test_disks_that_cannot_be_mounted_are_refused(
    tmp_path: Path, require: Callable[[str, str], str]
) -> None:
    """Without /dev/fuse, and without the right to mount, which is found by mounting."""
    needs_root(require)
    require("fuse", "mounts disks that lose power")
    words = ("--world", "local", "-o", "disk=mounted")

    line = refusal(tmp_path, *words, front=NO_FUSE)
    assert "/dev/fuse is missing" in line
    assert "try: modprobe fuse" in line
    line = refusal(tmp_path, *words, front=("unshare", "--user"))
    assert "FUSE could not mount" in line
    assert "(code" not in line
    assert "try: sudo" in line


@pytest.mark.parametrize(
    ("front", "world", "words", "obstacle", "offered"),
    [
        (
            NO_FUSE,
            "local",
            SYSTEM,
            "/dev/fuse is missing (a container needs --privileged)",
            ["sim"],
        ),
        (NO_FUSE + NO_ROOT, "docker", SYSTEM, "only root may", ["sim"]),
        (NO_FUSE + NO_PTRACE, "local", SYSTEM, "/dev/fuse is missing", []),
        (NO_PTRACE, "sim", SYSTEM, "(ptrace)", ["local"]),
        (NO_USER_NAMESPACES, "local", SYSTEM, "sudo sysctl user.max_user_namespaces=", []),
        (NO_USER_NAMESPACES, "sim", SYSTEM, "sudo sysctl user.max_user_namespaces=", []),
        (NO_COMPILER, "local", ("--nemesis", "realtime"), "apt-get install gcc", ["sim"]),
        (NO_MTAB + NO_ROOT, "local", ("-o", "disk=mounted"), "/etc/mtab is missing", ["sim"]),
        (NO_ROOT, "docker", (), "the group docker", ["local"]),
        (NO_ROOT, "docker", ("--nemesis", "packet"), "the group docker", ["sim"]),
    ],
)
def test_a_refusal_offers_only_a_world_that_works(
    *, tmp_path: Path, require, front, world, words, obstacle, offered
) -> None:
    """That world must run on this machine, and support the faults."""
    needs_root(require)
    require("fuse", "mounts disks that lose power")
    require("redis", "is the system")

    line = refusal(tmp_path, "--world", world, *words, front=front, TMPDIR=str(tmp_path))

    assert obstacle in line
    assert ("reprise control ..." in line) is (front != NO_COMPILER)
    assert re.findall(r"--world (\w+)", line) == offered


def test_a_compose_file_without_rights_for_docker_is_refused(tmp_path: Path, require) -> None:
    """The line has the remedy in place of Docker's own words."""
    needs_root(require)
    require("compose", "reads the file")
    file, closed = tmp_path / "compose.yaml", tmp_path / "closed.sock"
    file.write_text("services: {db: {image: none, x-reprise: {protocol: redis}}}")

    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(closed))
        closed.chmod(0)
        line = refusal(tmp_path, f"--system={file}", front=NO_ROOT, DOCKER_HOST=f"unix://{closed}")

    assert "this user may not connect to the Docker daemon; try: sudo" in line
    assert "dial unix" not in line


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("", "the world ssh needs hosts: --hosts"),
        ("--hosts root@{}", "{} cannot be reached: [Errno 111]"),
        ("--hosts {} --ssh-key /nowhere", "'--ssh-key': File '/nowhere' does not exist"),
    ],
)
def test_hosts_that_are_not_there_are_refused(
    tmp_path: Path, closed_port: str, words: str, message: str
) -> None:
    """No host is named, nothing listens, or the key is missing; test_ssh_world has wrong keys."""
    line = refusal(tmp_path, "--world", "ssh", *words.format(closed_port).split())

    assert message.format(closed_port) in line


def test_a_host_name_that_does_not_resolve_is_refused(
    tmp_path: Path, require: Callable[[str, str], str]
) -> None:
    """The command runs in an empty network namespace, so no query leaves the machine."""
    needs_root(require)
    words = ("--world", "ssh", "--hosts", "no.such.host.invalid")

    line = refusal(tmp_path, *words, front=("unshare", "--net"))

    assert "no.such.host.invalid:22 cannot be reached" in line
