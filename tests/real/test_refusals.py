"""Missing programs and permissions are reported in one line with a remedy, before anything starts.

The command runs in a process of its own with another PATH, another daemon, a /dev without FUSE, or
in a user namespace without root.
"""

from __future__ import annotations

import os
import shutil
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

import cluster

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(cluster.__file__).parent.parent
NO_FUSE = (
    "mount -t tmpfs none /dev && mknod -m 666 /dev/null c 1 3 && mknod -m 666 /dev/urandom c 1 9"
)


def refusal(tmp_path: Path, *words: str, front: tuple[str, ...] = (), **changes: str) -> str:
    """The one line with which a run of `words` is refused; `front` stands before the command,
    `changes` in its environment.
    """
    store = tmp_path / "store"
    command = [sys.executable, "-m", "commands.cli", "run", "register", "--store", str(store)]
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
    script = "from cluster.worlds.docker.daemon import connect; connect()"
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
    shell = shutil.which("sh") or "sh"

    front = ("unshare", "--mount", shell, "-c", f'{NO_FUSE} && exec "$0" "$@"')
    line = refusal(tmp_path, *words, front=front)
    assert "/dev/fuse is missing" in line
    assert "try: modprobe fuse" in line
    line = refusal(tmp_path, *words, front=("unshare", "--user"))
    assert "FUSE could not mount" in line
    assert "--cap-add SYS_ADMIN" in line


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
