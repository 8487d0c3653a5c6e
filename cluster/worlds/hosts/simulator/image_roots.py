"""Runs the containers of a compose file in the deterministic simulator: each node gets the files of
its image as its root folder (`cluster.worlds.images`).

The simulator's supervisor makes file calls on behalf of the programs that it traces (*guests*), but
has other mounts and another root folder. So this module translates each path. The kernel names a
guest's open file by the node's disk and the path inside.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Mapping
from pathlib import Path

from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.simulator.assertion_files import file_of
from reprise.cluster.worlds.hosts.simulator.fixed_world import HIDDEN, RUN, shared_memory
from reprise.cluster.worlds.hosts.simulator.guests import GuestNode
from reprise.cluster.worlds.images.cache import CachedImage
from reprise.cluster.worlds.images.node_files import ContainerLayout, NodeFiles
from reprise.cluster.worlds.linux import entering
from reprise.cluster.worlds.linux.abi import BIND, RECURSIVE, mount

_SIMULATION, _SIMULATION_INSIDE = os.path.dirname(RUN), "/dev/.simulation"
"""Guests need the clock and some other files. In /tmp an entrypoint might remove them."""
_MACHINE = ("/dev", "/proc", "/sys")
_NODES = f"{RUN}/nodes/"


def seen_inside(path: str) -> str:
    """Return where a container has a file of the simulation that is on no disk."""
    return _SIMULATION_INSIDE + path.removeprefix(_SIMULATION)


def give_roots(
    nodes: Mapping[str, GuestNode],
    containers: Mapping[str, Container],
    images: Mapping[str, CachedImage],
) -> None:
    """Fill the disks of the nodes that have containers. Raises WorldFailed."""
    addresses = {name: node.address for name, node in nodes.items()}
    site = ContainerLayout(containers, images, addresses, lambda name: f"{_NODES}{name}/data")
    for name in containers:
        try:
            nodes[name].root = ImageRoot(name, site, nodes)
        except OSError as error:
            raise WorldFailed(f"{name}: its files cannot be copied: {error}") from error


class ImageRoot:
    """The root folder of one node."""

    def __init__(self, name: str, site: ContainerLayout, nodes: Mapping[str, GuestNode]) -> None:
        self._name, self._nodes = name, nodes
        self._data, self._beside = site.data_of(name), f"{HIDDEN}/images/{name}"
        assertions = seen_inside(file_of(name))
        self.files = NodeFiles(
            name, site, disk=self._data, beside=self._beside, assertions=assertions
        )
        self.files.fill()
        self._entry = self.files.entry()
        entering.mount_layers(*self._entry["layers"])
        self._mounted: dict[str, str] = {}
        """Target -> source."""
        self.running = 0
        """The first process of the container; 0: it is down."""

    def prepare_start(self) -> None:
        """Do what the container needs before it starts."""
        self.files.fill()
        shutil.rmtree(f"{self._beside}/memory", ignore_errors=True)
        self._entry = self.files.entry()
        given = [
            (shared_memory(self._name), "/dev/shm", False),  # noqa: S108 - not a file
            (_SIMULATION, _SIMULATION_INSIDE, False),
            *self._entry["mounts"],
        ]
        self._entry["mounts"] = [
            (source or _open_folder(f"{self._beside}/memory/{number}"), target, is_read_only)
            for number, (source, target, is_read_only) in enumerate(given)
        ]
        _open_folder(shared_memory(self._name))
        self._mounted = {path: path for path in _MACHINE}
        self._mounted |= {target: source for source, target, _ in self._entry["mounts"]}

    def enter(self, word: str, environment: dict[str, str]) -> str:
        """Move this child, which has new namespaces, into the container; see `become_user`."""
        if self.running:
            entering.join(self.running, ("uts", "ipc", "mnt"))
        else:
            host = self.files.container.names[0].encode()
            entering.call("sethostname", host, len(host))
            for path in _MACHINE:
                mount(path, entering.below(self._data, path), flags=BIND | RECURSIVE)
            entering.mount_all(self._entry)
        return entering.become_user(self._entry, word, environment, self._data)

    def inside(self, path: str) -> str:
        """Return the guests' name for a file of the supervisor."""
        for target, source in [*self._mounted.items(), ("", self._data)]:
            if source.startswith(_NODES) and path.startswith(f"{source}/"):
                return target + path.removeprefix(source)
        return seen_inside(path)

    def outside(self, start: str, path: str, *, follow: bool) -> str:
        """Return the supervisor's name for a `path` of a guest, with `follow` for what its last
        name leads to. `start` is what the kernel calls the folder of a relative path.
        """
        if not path:
            return self.opened(start)
        whole = f"{start.removeprefix(self._data)}/{path}"
        folder, _, name = whole.rstrip("/").rpartition("/")
        ending = f"/{name}" if name in (".", "..") else "/" * path.endswith("/")
        try:
            if follow:
                found, ending = entering.without_links(whole, self._link), ending[:1]
            else:
                found = entering.without_links(folder, self._link).rstrip("/")
                found += "" if name in ("", ".", "..") else f"/{name}"
        except OSError:  # the kernel finds that loop too
            return ""
        return self._shown(found.rstrip("/")) + ending

    def opened(self, path: str) -> str:
        """Return the supervisor's name for what the kernel calls an open file of any container."""
        node = self._nodes.get(path.removeprefix(_NODES).partition("/")[0])
        root = node.root if node else None
        if not isinstance(root, ImageRoot) or not f"{path}/".startswith(f"{root._data}/"):  # noqa: SLF001 - of this class
            return path
        return root._shown(path.removeprefix(root._data))  # noqa: SLF001 - as above

    def _shown(self, path: str) -> str:
        """Installed programs get a name outside the folders of the simulation, as all others."""
        real, merged = self._real(path), f"{self._beside}/merged/"
        return f"/image of {self._name}{path}" if real.startswith(merged) else real

    def _link(self, path: str) -> str:
        """Links in /proc and /dev would lead to our own process."""
        real = self._real(path)
        return "" if real == path else real

    def _real(self, path: str) -> str:
        target = path
        while target and target not in self._mounted:
            target = target.rpartition("/")[0]
        return self._mounted.get(target, self._data) + path[len(target) :]


def _open_folder(path: str) -> str:
    Path(path).mkdir(parents=True, exist_ok=True)
    Path(path).chmod(0o1777)
    return path
