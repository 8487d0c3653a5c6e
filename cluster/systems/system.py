"""`System` describes a program under test: how to start it, when it is ready, and how to talk to
it.

Subclass it for a database of your own, see docs/systems.md. Kills, power losses, partitions, logs
and cleanup are the same for every program, so a system does not mention them.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from inspect import isfunction
from pathlib import Path
from typing import Any, ClassVar

from reprise.cluster.node_names import service_of
from reprise.cluster.systems.log_errors import LOG_ERRORS
from reprise.cluster.weakness import Weakness


class Fail(Exception):
    """Raised by a client when an operation certainly had no effect; it is recorded as ``fail``.

    Every other exception is recorded as ``info``: the outcome is unknown. A `BadReply` is also a
    finding.
    """


class Missing(Fail):
    """A `Fail` with which the node says that it lacks what was asked for, as with a 404."""


class Node:
    """One node of a system: where it listens and where its files are.

    `name`, `address` and `port` identify the node, and `number` counts from 1 within its service.
    `data` is the folder of its disk, which loses unsynced data at a power loss. `folder` is for
    configuration files (see `write`). It never loses anything, and is kept with the run.
    """

    _incarnation_token: Callable[[], object] | None = None
    """For `HttpClient`: a value that changes with each crash; None while the node is down."""

    def __init__(
        self,
        name: str,
        *,
        number: int,
        address: str,
        port: int,
        data: Path,
        folder: Path,
        runs: Callable[[Sequence[str]], None],
        writes: Callable[[str, str], Path] | None = None,
    ) -> None:
        """Reprise creates the nodes.

        `runs` runs a command on the node's machine. `writes` takes a name and a text, and writes a
        file there. Without `writes`, files are written on this machine.
        """
        self.name = name
        self.first_name = name
        """The node's name in steps and results. It stays when the node gets a new `name`."""
        self.number = number
        self.address = address
        self.port = port
        self.data = data
        self.folder = folder
        self._configuration: set[Path] = set()
        self.service = service_of(name)
        """The name of its service; ``"system"`` for the system's own nodes."""
        self.nodes: tuple[Node, ...] = (self,)
        """All nodes of its service, including this node. There may be more or fewer than
        `System.nodes`: ``--nodes`` changes the number, and ``explore`` may start a single node.
        """
        self.services: Mapping[str, tuple[Node, ...]] = {self.service: self.nodes}
        """The nodes of each service of the run."""
        self.version = ""
        """The key in `System.versions` that the node runs, or ``""`` if there are no versions."""
        self.rejoined = False
        """Whether the node was removed from its cluster, and now joins again with an empty disk."""
        self._runs = runs
        self._writes = writes

    @property
    def peers(self) -> tuple[Node, ...]:
        """The other nodes of its service."""
        return tuple(node for node in self.nodes if node is not self)

    def run(self, command: Sequence[str]) -> None:
        """Run a command on this node, with the `Service.environment`, and wait until it ends.

        If the command fails, the run ends with an error that shows the output. The output also goes
        to the node's log, where a finding may take it for the node's own. So keep repeated commands
        quiet.
        """
        self._runs([str(word) for word in command])

    def write(self, name: str | Path, text: str) -> Path:
        """Write a configuration file and return its path.

        `name` is relative to `folder`. To write a file on the node's disk, give an absolute path.
        """
        self._configuration.add(path := self.folder / name)
        if self._writes is not None:
            return self._writes(str(name), text)
        path.write_text(text, encoding="utf-8")
        path.chmod(0o644)
        return path

    def __repr__(self) -> str:
        return f"Node({self.name!r}, address={self.address!r}, port={self.port})"


def configuration_of(node: Node) -> set[Path]:
    """Return the files that hooks have written for `node` with `Node.write`."""
    return node._configuration  # noqa: SLF001 - it is no part of a user's interface


class Service(ABC):
    """A group of nodes that run the same program. Only `command` is required.

    A `System` is itself the service of its main nodes, and may name further services in
    `System.services`. A method that takes `nodes` gets the nodes of its own service.

    `command`, `launcher` and `environment` are plain functions. The other methods may also be
    ``async def``. If they are plain, they run in their own thread, so they may block.
    """

    nodes: ClassVar[int] = 1
    """How many nodes it has."""
    port: int = 0
    """The port on which every node serves; a worker has none."""
    user: str = ""
    """The user that runs the program, if that is not the user of the harness."""
    install: str = ""
    """The command that installs the program, for the message when it is missing."""
    image: str = ""
    """The container image that has the program, for the world ``docker``.

    By default, Reprise builds an image with `install`. A further service with neither `image` nor
    `install` runs in the image of its system.
    """
    dockerfile: str = ""
    """A Dockerfile to build in place of `image`. The path is relative to the system's file."""
    version: Sequence[str] = ()
    """A command that prints the program's version."""
    log_errors: Sequence[str] = tuple(LOG_ERRORS)
    """Regular expressions; a matching line in a node's log is a finding."""
    raft_events: str | Mapping[str, Any] = ""
    """Turns lines of the node's log into Raft events.

    Give ``"etcd"`` or ``"hashicorp"`` for a store on that library, or a regular expression for each
    kind of event. A store that prints its events as JSON does not need this attribute, but may
    use both.
    """
    unset_variables: Sequence[str] = ()
    """Regular expressions for variables of your shell that the program and its commands must not
    inherit, for example because they point to another installation.
    """
    known_weaknesses: Sequence[Weakness] = ()
    """The program's documented failures. The output explains such a failure, but the run still
    fails until you accept the cause.
    """
    assertions: bool = True
    """Whether the program's assertions from Antithesis's SDKs are checked."""
    may_exit: bool = False
    """Whether the program may exit by itself, for instance while it cannot reach its peers.

    A SIGSEGV, or an uncaught error such as a `KeyError`, is still a finding.

    Without `may_exit`, a node may exit only during an outage of a node that it needs. It needs all
    dependencies, and the earlier services that have a port. A worker needs every other service that
    has a port.
    """
    in_order: bool = False
    """Whether each node waits to be prepared and started until the previous node is ready. This
    also applies after a crash.
    """
    faults: Sequence[str] | None = None
    """The random faults that may hit the nodes of this service. None allows all of the run's."""
    options: Mapping[str, Any] = {}
    """The options of the system, with the values of the run."""
    value_bytes: int = 0
    """The size to which a client should pad each value. A search or ``-o`` sets it."""
    slow: bool = False
    """Whether a client should send writes that are slow to apply. A search or ``-o`` sets it."""

    def __init_subclass__(cls, **more: Any) -> None:
        """Let an optional method that is None be that of a service which never had it."""
        super().__init_subclass__(**more)
        ours = [base for base in cls.__mro__[1:] if base.__module__ == __name__]
        # An abstract method is not optional, so None must not stand in for it.
        for base in ours:
            for name in vars(base).keys() - vars(ours[0])["__abstractmethods__"]:
                usual = getattr(base, name, None)
                if isfunction(usual) and getattr(cls, name) is None:
                    setattr(cls, name, usual)

    def prepare(self, node: Node) -> Any:
        """Prepare a node's disk and configuration, once, before its first start."""

    @abstractmethod
    def command(self, node: Node) -> Sequence[str]:
        """Return the command that runs the program in the foreground."""

    def launcher(self, node: Node) -> Sequence[str]:
        """Return words to put before `command`, such as ``["strace", "-f"]``."""
        return ()

    def environment(self, node: Node) -> Mapping[str, str]:
        """Return environment variables for the program, and for the commands of `Node.run`."""
        return {}

    def after_start(self, node: Node) -> Any:
        """Do what the program needs after each of its starts, such as unsealing.

        It is called again until it raises no exception; only then can the node be ready.
        """

    async def ready(self, node: Node) -> Any:
        """Return if the node serves clients, and raise an exception if it does not yet.

        By default, the node is ready when `port` accepts a connection. A worker without a port is
        ready when it has run for half a second.
        """
        if node.port:
            _, writer = await asyncio.open_connection(node.address, node.port)
            writer.close()

    def repair(self, node: Node) -> Any:
        """Do what an operator would do for a node that refuses to start for an accepted cause.

        The node is down meanwhile, and is started afterwards.
        """

    def client(self, node: Node) -> Any:
        """Return a client, as `System.client` does. Without this method no client is sent here."""
        raise Fail(f"the service {node.service} has no client")

    def setup(self, nodes: Sequence[Node]) -> Any:
        """Create what the clients need, such as tables, once, when all nodes are ready."""

    def leader(self, nodes: Sequence[Node]) -> Any:
        """Return the name of the leader among the running `nodes`, or ``""``; faults aim at it.

        A system with shards returns a list, with the leader of each shard that has one.
        """
        return ""

    def recover(self, nodes: Sequence[Node]) -> Any:
        """Prepare a restart after all nodes were down, if starting them is not enough."""


class System(Service):
    """A program under test. Only `command` and `client` are required; see also `Service`."""

    name: ClassVar[str] = ""
    """The name in results; by default that of the class in lower case."""
    nodes: ClassVar[int] = 1
    """The number of main nodes. ``--nodes`` overrides it, unless it is 1: then the system is no
    cluster, and a larger number is refused.
    """
    services: Mapping[str, type[Service] | str] = {}
    """Further services by name. They start in this order, and the main nodes start last.

    A value is a subclass of `Service`, or the name of a built-in database. Such a database is a
    dependency, which is not under test.
    """
    compose: ClassVar[str] = ""
    """A compose file, relative to the system's file, in place of `command`, `nodes` and
    `services`.
    """
    sizes: Sequence[int] = ()
    """The numbers of nodes from which a search may choose. By default it uses only `nodes`."""
    options: Mapping[str, Any] = {}
    """Options for ``-o`` with their defaults; a tuple or list has the allowed values, the default
    first. An option with a type such as `str` instead of a default must be given.

    Instances have the values of the run.
    """
    draws: Mapping[str, Sequence[Any]] = {}
    """Safe values for each option. A search chooses one of them for each seed.

    Use values that make rare things frequent: ``{"snapshot_every": (50, 10000)}``.
    """
    maintenance: Sequence[str] = ()
    """Names of client methods without arguments, such as ``snapshot`` or ``compact``.

    A search calls them under load, and crashes the node meanwhile. A subclass that replaces
    `client` must name them again.
    """
    snapshot_received: str = ""
    """A regular expression for a log line, or a file name, that appears only at a node that
    receives a snapshot.

    By default, Reprise guesses from the node's disk writes. That needs the client's `local_state`.
    The guess fails if the Raft log is memory-mapped, or kept in a database that writes whole pages.
    """
    majority_serves: bool = False
    """Whether the cluster must take writes while a minority of its nodes is down or cut off."""
    one_log: bool = False
    """Whether all nodes apply all writes in one order, as in a single Raft group.

    If a node has applied a new write and its other data still differs, Reprise then reports that at
    once, and does not wait for the node to catch up.
    """
    on_old_disk: str = ""
    """What a node must do when it starts on an older copy of its disk: ``"refuse"`` (exit) or
    ``"catch up"``. By default, a search does not try old disks.
    """
    old_disk_message: str = ""
    """A regular expression for a line that a node must log when it refuses an old disk.

    Without it, Reprise cannot tell a refusal from another failure, and the guarantee gets no check
    mark.
    """
    on_wiped_disk: str = ""
    """Like `on_old_disk`, for a member that starts with an empty disk without being removed."""
    wiped_disk_message: str = ""
    """A regular expression for a line that a node must log when it refuses a wiped disk."""
    restores_online: bool = False
    """Whether `restore_backup` needs a running cluster. By default, all nodes are down for it."""
    joins_as_new_node: bool = False
    """Whether a member that was removed may be added under a new name and address."""
    restores_to_new_nodes: bool = False
    """Whether a backup may be restored into nodes that all have new names and addresses."""
    files_without_data: Sequence[str] = ()
    """Patterns for memory-mapped files whose content the program never uses when it starts.

    A pattern matches a name, such as ``"lock.mdb"`` or ``"*-shm"``, or a path below `Node.data`. In
    a crash state, these files may have an older content.
    """
    shares_data: Sequence[str] = ()
    """Workloads that use the keys or the table of another workload. A search runs them alone."""
    keep_variables: Sequence[str] = ()
    """Variables whose values are no secrets, so that a run may store and show them."""
    workloads: Sequence[str] = ()
    """Files with workloads, relative to the system's file, which the default search runs too.

    A search runs each item separately. It skips a built-in workload that calls a client method
    which one of these workloads calls, unless `workloads` or `promises` names the built-in one.
    """
    promises: Mapping[str, str] = {}
    """What the program promises, by workload: ``{"append": "snapshot-isolation"}``.

    A workload that is missing here is checked against the strongest promise.
    """
    source: str = ""
    """Where the promises are documented."""
    versions: Mapping[str, str | Sequence[str]] = {}
    """The versions for upgrades, the oldest first. Each name maps to the program that replaces the
    first word of `command`.

    With ``""`` nothing is replaced, and `command` can look at `Node.version`. If a shell starts the
    program, Reprise replaces the program that the attribute `version` names.

    A new version starts on the files of the old version. That works from Redis 7.0 to 8.8, Valkey
    9.0 to 9.1, MongoDB 8.0 to 8.3 and RabbitMQ 4.1 to 4.2. Major versions of PostgreSQL need
    pg_upgrade.
    """
    upgrades_after_crash: bool = False
    """Whether a version must start on the files that the previous version left in a crash."""
    may_downgrade: bool = False
    """Whether a version must start on the files that the next version left at a clean stop."""
    faults: Sequence[str] = ("kill", "power", "pause", "partition", "upgrade")
    """The faults of a run without ``--nemesis``, as far as the system can have them."""
    settle_s: float = 0.0
    """How long nodes may need after the last fault until all have the same data.

    For an application, this is the time until the job of a crashed worker runs again.
    """
    timeout_s: float = 2.0
    """How long a client waits for an operation; then its outcome is unknown."""
    final_timeout_s: float | None = None
    """How long a client waits for a final operation, which may read all data. The default is 60 s,
    or the time limit of the run if that is longer.
    """
    ready_timeout_s: float = 30.0
    """How long the first start may take, and each call of `after_start`, `repair` or a hook for
    members.

    `prepare`, `setup`, `recover` and the hooks for backups may take five times as long, and at
    least 20 s.
    """
    recovery_timeout_s: float | None = None
    """How long the system may take to serve again after a fault. The default is `ready_timeout_s`,
    or more if the first start was slow.
    """
    failover_timeout_s: float = 15.0
    """How long a run waits for the first election, and an episode for the first failover."""
    stop_timeout_s: float = 3.0
    """How long a clean stop may take; then the node is killed, as an init system would do."""

    def __init_subclass__(cls, **more: Any) -> None:
        """Make a tuple of each list of allowed values, and inherit nothing about what `cls`
        replaces.
        """
        super().__init_subclass__(**more)
        own = vars(cls)
        if "nodes" in own and "sizes" not in own:
            cls.sizes = ()
        if "client" in own and "maintenance" not in own:
            cls.maintenance = ()
        if isinstance(cls.options, Mapping):  # anything else is refused when the system is loaded
            cls.options = {
                option: tuple(value) if isinstance(value, list) and value else value
                for option, value in cls.options.items()
            }
            if "draws" not in own:
                cls.draws = {name: cls.draws[name] for name in cls.draws if name in cls.options}

    def __init__(self, **given: Any) -> None:
        """`given` are values of options; the others have their defaults."""
        declared = type(self).options
        defaults = {
            option: value[0]
            if isinstance(value, tuple)
            else value()
            if isinstance(value, type)
            else value
            for option, value in declared.items()
        }
        self.options = {**defaults, **given}

    @abstractmethod
    def client(self, node: Node) -> Any:
        """Return a client that is connected to a node; its methods are the operations.

        An exception here is a definite failure: the operation was not sent. Write ``async def`` if
        a library needs the event loop when it connects.
        """

    def remove_member(self, node: Node, members: Sequence[Node]) -> Any:
        """Remove `node` from the cluster. `members` are the other running nodes.

        Return only when the node is certainly removed, because its disk is wiped next. After an
        exception the method is called again, so it must also succeed if the node is already
        removed.
        """

    def add_member(self, node: Node, members: Sequence[Node]) -> Any:
        """Announce a removed `node` to the cluster, just before the node starts again.

        After an exception the method is called again.
        """

    def promote_member(self, node: Node, members: Sequence[Node]) -> Any:
        """Finish the join of a `node` that was added and started, as by giving a learner its vote.

        It is called again until it raises no exception; only then can the node be ready.
        """

    def save_backup(self, node: Node, path: Path) -> Any:
        """Save a backup of the whole store at `node`, as a file or a folder with this `path`.

        Clients go on meanwhile. After an exception it is called again.
        """

    def restore_backup(self, node: Node, path: Path) -> Any:
        """Restore the backup at `path`, after all nodes were wiped and prepared again.

        The method is called once for each node, while all nodes are down. With `restores_online`,
        the nodes first start as a new cluster. The method is then called for the leader, and again
        after each exception.
        """


def changes_members(kind: type[System]) -> bool:
    """Return whether a system has `remove_member`; a node may join by its command alone."""
    return kind.remove_member is not System.remove_member


def has_backups(kind: type[System]) -> bool:
    """Return whether a system has `save_backup`, and so `restore_backup` too."""
    return kind.save_backup is not System.save_backup
