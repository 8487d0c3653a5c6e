"""Containers with an SSH server as hosts, for tests of the world `ssh`.

They are started once a session and removed at its end; each test has worlds of its own on them.
"""

from __future__ import annotations

import atexit
import hashlib
import io
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.systems.compose.image_content import content_hash
from reprise.cluster.worlds.errors import WorldMissing
from reprise.cluster.worlds.hosts.docker.base import base_image, has_image
from reprise.cluster.worlds.hosts.docker.cleanup import (
    HARNESS,
    RUN,
    is_dead,
    labels,
    remove_run,
    this_harness,
)
from reprise.cluster.worlds.hosts.docker.daemon import connect, require_host
from reprise.cluster.worlds.hosts.docker.network import make_network
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.cluster.worlds.reference.ssh.world import SshOptions, SshWorld

COUNT = 4
PLAIN = "plain"
"""A user of the hosts who is not root."""


def host_image(client: Any) -> str:
    """Return the tag of an image with Python and an SSH server; build it if it is missing."""
    base = base_image(client, "", print)
    dockerfile = Path(__file__).with_name("Dockerfile.sshd").read_bytes()
    of_base = content_hash(client.images.get(base).attrs).encode()
    tag = f"reprise-node-sshd:{hashlib.sha256(dockerfile + of_base).hexdigest()[:12]}"
    if not has_image(client, tag):
        client.images.build(
            fileobj=io.BytesIO(dockerfile),
            tag=tag,
            buildargs={"BASE_IMAGE": base},
            labels={"reprise": "image"},
            rm=True,
            forcerm=True,
        )
    return tag


TRUSTED = "trusted"
"""Another, who may use sudo without a password."""
_SET_UP = f"""
for user in root {PLAIN} {TRUSTED}; do
  [ $user = root ] || useradd --create-home --shell /bin/bash -p '*' $user
  folder=$(getent passwd $user | cut -d : -f 6)/.ssh
  install -d -m 700 -o $user $folder
  echo "$1" >$folder/authorized_keys
done
echo '{TRUSTED} ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/lab
# Docker mounts control groups for reading; on a machine of its own root may write.
for place in $(grep ' - cgroup' /proc/self/mountinfo | cut -d ' ' -f 5); do
  mount -o remount,bind,rw "$place" || true
done
"""


def _remove_dead_labs(client: Any) -> None:
    """What other killed runs have left stays, since a test in another worker may count it."""
    for network in client.networks.list(filters={"label": HARNESS}):
        owner = network.attrs["Labels"]
        if owner[RUN].startswith("ssh-lab-") and is_dead(owner[HARNESS]):
            remove_run(client, owner[RUN])


class Lab:
    """Hosts, and the files of somebody who may log in to them."""

    def __init__(self, count: int = COUNT) -> None:
        """Start `count` hosts."""
        self.folder = Path(tempfile.mkdtemp(prefix="reprise-ssh-"))
        self.key = self.folder / "key"
        self.known_hosts = self.folder / "known_hosts"
        self._client = connect()
        self._run = f"ssh-lab-{this_harness().rpartition(' ')[2]}"
        _remove_dead_labs(self._client)
        atexit.register(self.close)
        subprocess.run(
            ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(self.key)], check=True
        )
        names = [f"h{number}" for number in range(1, count + 1)]
        self._network, addresses = make_network(self._client, self._run, names)
        self.addresses = [addresses[name] for name in names]
        image = host_image(self._client)
        self.containers = [
            self._start(image, name, str(self._network.name), addresses[name]) for name in names
        ]
        self.known_hosts.write_text("".join(map(self._host_key, range(count))))

    def reach(self, user: str = "root", **changes: Any) -> SshAccess:
        """How the hosts are reached."""
        return SshAccess(
            **{
                "hosts": tuple(f"{user}@{address}" for address in self.addresses),
                "key": str(self.key),
                "known_hosts": str(self.known_hosts),
                **changes,
            }
        )

    def run(self, host: int, *words: str) -> str:
        """What a command says on host number `host`, counted from 0."""
        return self.containers[host].exec_run(list(words)).output.decode()

    def close(self) -> None:
        """Remove everything; the interpreter is ending, so nothing is done side by side."""
        for container in self.containers:
            container.remove(force=True, v=True)
        self._network.remove()
        self._client.close()
        shutil.rmtree(self.folder)

    def _start(self, image: str, name: str, network: str, address: str) -> Any:
        container = self._client.containers.create(
            image,
            name=f"reprise-{self._run}-{name}",
            hostname=name,
            labels=labels(self._run),
            cap_add=["NET_ADMIN", "SYS_ADMIN"],
            devices=["/dev/fuse"],
            init=True,
            network=network,
            networking_config={
                network: self._client.api.create_endpoint_config(ipv4_address=address)
            },
        )
        container.start()
        public_key = self.key.with_suffix(".pub").read_text()
        done = container.exec_run(["sh", "-ec", _SET_UP, "sh", public_key])
        assert done.exit_code == 0, done.output
        return container

    def _host_key(self, host: int) -> str:
        script = (
            "while ! test -s /etc/ssh/ssh_host_ed25519_key.pub; do sleep 0.05; done; "
            "cat /etc/ssh/ssh_host_ed25519_key.pub"
        )
        kind, key, *_ = self.run(host, "sh", "-c", script).split()
        return f"{self.addresses[host]} {kind} {key}\n"


@cache
def lab() -> Lab:
    """The hosts; skips the test where there can be none."""
    try:
        require_host()
        return Lab()
    except WorldMissing as missing:
        pytest.skip(f"{missing}: it runs hosts in containers")


def world(
    directory: Path, config: NodeConfig, nodes: Sequence[str] = (), **options: Any
) -> SshWorld:
    """An ssh world of `nodes`; where none are named, of those in `config`."""
    return SshWorld(
        nodes or config.peers,
        directory=directory,
        config=config,
        options=SshOptions(**{"reach": lab().reach(), **options}),
    )
