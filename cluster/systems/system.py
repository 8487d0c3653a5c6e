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

    `data` is its disk, which loses unsynced data at a power loss. `folder` is kept with the run and
    never loses anything: configuration files belong there (`write`).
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
        """`number` counts from 1 in its service; `runs` runs a command where the node runs.

        `writes` writes a file (name, text) there; None: that is this machine.
        """
        self.name = name
        self.first_name = name
        """Its name in steps and results. `name` and `address` change if it becomes a new node."""
        self.number = number
        self.address = address
        self.port = port
        self.data = data
        self.folder = folder
        self._configuration: set[Path] = set()
        self.service = service_of(name)
        """The name of its service; ``"system"`` for the system's own nodes."""
        self.nodes: tuple[Node, ...] = (self,)
        """All nodes of its service, this one included. Their number differs from `System.nodes`
        with ``--nodes``, and is 1 where ``explore`` starts a single node.
        """
        self.services: Mapping[str, tuple[Node, ...]] = {self.service: self.nodes}
        """The nodes of each service of the run."""
        self.version = ""
        """The version that it runs or starts with; ``""``: the system has only one."""
        self.rejoined = False
        """Whether it was removed from its cluster, and is added again with an empty disk."""
        self._runs = runs
        self._writes = writes

    @property
    def peers(self) -> tuple[Node, ...]:
        """The other nodes of its service."""
        return tuple(node for node in self.nodes if node is not self)

    def run(self, command: Sequence[str]) -> None:
        """Run a command on this node, with the `Service.environment`, and wait until it ends. A
        failure ends the run with its output.
        """
        self._runs([str(word) for word in command])

    def write(self, name: str | Path, text: str) -> Path:
        """Write a configuration file and return its path.

        `name` is relative to `folder`; a file on the node's disk has a whole path.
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

    A `System` is the service of its own nodes, and may name further ones in `System.services`.
    A method that takes `nodes` gets those of its service.

    The methods with a node may be ``async def`` or plain functions, which run in a thread of their
    own, so that blocking libraries work; `command`, `launcher` and `environment` are plain.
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
    """The container image that has the program, for the world docker; ``""``: one
    with `install`. A further service that has neither runs in the image of its system.
    """
    dockerfile: str = ""
    """Instead of `image`, a Dockerfile that makes it, relative to the system's file."""
    version: Sequence[str] = ()
    """A command that prints the program's version."""
    log_errors: Sequence[str] = tuple(LOG_ERRORS)
    """Regular expressions; a matching line in a node's log is a finding."""
    raft_events: str | Mapping[str, Any] = ""
    """How lines of its log become events of Raft: ``"etcd"`` or ``"hashicorp"`` for a store on that
    library, or regular expressions by the kind of event. Events in JSON need none.
    """
    unset_variables: Sequence[str] = ()
    """Regular expressions for the names of variables that its program and commands do not inherit
    from the shell, where they may be meant for another installation.
    """
    known_weaknesses: Sequence[Weakness] = ()
    """The documented ways in which it fails. A run names them, but accepts none unasked."""
    assertions: bool = True
    """Whether the program's assertions from Antithesis's SDKs are checked."""
    may_exit: bool = False
    """Whether the program may end by itself, for instance while it cannot reach its peers."""
    in_order: bool = False
    """Whether each node is prepared and started when the one before is ready, also after
    a crash.
    """
    faults: Sequence[str] | None = None
    """The only random faults that may hit its nodes; None: all that the run has."""
    options: Mapping[str, Any] = {}
    """The options of the system, with the values of the run."""
    value_bytes: int = 0
    """The option of this name: the size to which a client should pad what it stores."""
    slow: bool = False
    """The option of this name: whether a client should make its writes take the server long to
    apply.
    """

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
        """Return the beginning of a command that runs `command`, such as ``strace -f``."""
        return ()

    def environment(self, node: Node) -> Mapping[str, str]:
        """Return environment variables for the program, and for the commands of `Node.run`."""
        return {}

    def after_start(self, node: Node) -> Any:
        """Do what the program needs after each of its starts, such as unsealing.

        It is called again until it raises no exception; only then can the node be ready.
        """

    async def ready(self, node: Node) -> Any:
        """Return when the node serves clients, and raise an exception while it does not.

        By default a connection to `port` is enough; without a port, that the program runs.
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
        """Prepare a restart after all nodes were down, where the program needs more than
        a start.
        """


class System(Service):
    """A program under test. Only `command` and `client` are required; see also `Service`."""

    name: ClassVar[str] = ""
    """The name in results; by default that of the class in lower case."""
    nodes: ClassVar[int] = 1
    """How many own nodes a run has unless ``--nodes`` says otherwise; 1: it is no cluster."""
    services: Mapping[str, type[Service] | str] = {}
    """Further services by name. Each starts when the one before is ready, the own nodes last.

    The name of a database that ships stands for that, as a dependency which is not under test.
    """
    compose: ClassVar[str] = ""
    """A compose file, relative to the system's file, in place of `command`, `nodes` and
    `services`.
    """
    sizes: Sequence[int] = ()
    """The numbers of nodes with which it keeps its promises, for a search to draw; empty: only
    `nodes`.
    """
    options: Mapping[str, Any] = {}
    """Options for ``-o`` with their defaults; a tuple or list has the allowed values, the default
    first. An option with a type such as `str` instead of a default must be given.

    Instances have the values of the run.
    """
    draws: Mapping[str, Sequence[Any]] = {}
    """Option -> safe values that make rare things frequent; a search draws one for each seed."""
    maintenance: Sequence[str] = ()
    """Methods of the client without arguments that act at its node, such as ``snapshot`` or
    ``compact``.
    """
    snapshot_received: str = ""
    """A regular expression for a line of the log, or the name of a file, that a node writes only
    when a peer sends it a snapshot; ``""``: its files tell, if the client has `local_state`.
    """
    majority_serves: bool = False
    """Whether the cluster must take writes while a minority of its nodes is down or cut off."""
    one_log: bool = False
    """Whether all nodes apply all writes in the order of one log, as in a single Raft group. A node
    that has applied a new write and still has other data is then wrong at once.
    """
    on_old_disk: str = ""
    """What a node must do when it starts on an older copy of its disk: ``"refuse"``, by an exit, or
    ``"catch up"``; ``""``: no search tries that.
    """
    old_disk_message: str = ""
    """A regular expression for a line that a node must log when it refuses."""
    on_wiped_disk: str = ""
    wiped_disk_message: str = ""
    """The same for a member that has lost its disk, and starts as it did the first time."""
    restores_online: bool = False
    """Whether `restore_backup` needs a new cluster that runs, and not nodes that are down."""
    joins_as_new_node: bool = False
    """Whether a member that was removed may be added under a new name and address."""
    restores_to_new_nodes: bool = False
    """Whether a backup may be restored into nodes that all have new names and addresses."""
    files_without_data: Sequence[str] = ()
    """Mapped files whose content no start uses, such as ``"lock.mdb"`` or ``"*-shm"``: patterns for
    a name, or for a path below `Node.data`. A crash state may have an older content of them.
    """
    shares_data: Sequence[str] = ()
    """Workloads whose methods use the keys or the table of another; a search runs them alone."""
    keep_variables: Sequence[str] = ()
    """Variables whose values are no secrets, so that a run may store and show them."""
    workloads: Sequence[str] = ()
    """Files with workloads, relative to the system's file, which the default search runs too."""
    promises: Mapping[str, str] = {}
    """What the program promises, by workload: ``{"append": "snapshot-isolation"}``.

    A workload that is missing here is checked against the strongest promise.
    """
    source: str = ""
    """Where the promises are documented."""
    versions: Mapping[str, str | Sequence[str]] = {}
    """Versions for upgrades, the oldest first: name -> what replaces the first word of `command`.

    With ``""`` nothing is replaced; `command` can look at `Node.version`. If a shell starts the
    program, the one that `version` asks is replaced.

    A new version gets the files of the old one. That works from Redis 7.0 to 8.8, Valkey 9.0 to
    9.1, MongoDB 8.0 to 8.3 and RabbitMQ 4.1 to 4.2; major versions of PostgreSQL need pg_upgrade.
    """
    upgrades_after_crash: bool = False
    """Whether a version must start on what a crash of the one before has left."""
    may_downgrade: bool = False
    """Whether a version must start on what a clean stop of the next one has left."""
    faults: Sequence[str] = ("kill", "power", "pause", "partition", "upgrade")
    """The faults of a run without ``--nemesis``, as far as the system can have them."""
    settle_s: float = 0.0
    """How long nodes may need after the last fault until all have the same data."""
    timeout_s: float = 2.0
    """How long a client waits for an operation; then its outcome is unknown."""
    final_timeout_s: float | None = None
    """The same for the final operations, which may read everything; None: 60 s, or the time limit
    of the run if that is longer.
    """
    ready_timeout_s: float = 30.0
    """How long the first start may take."""
    recovery_timeout_s: float | None = None
    """How long the system may take to serve again after a fault; None: `ready_timeout_s`, or more
    if the first start was slow.
    """
    failover_timeout_s: float = 15.0
    """How long an episode waits for a new leader, until the run has seen one take over."""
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
        """Take `node` out of the cluster; `members` are the other nodes that run.

        Return only when that is certain, also if an earlier call has done it: the node's disk is
        wiped next. After an exception it is called again.
        """

    def add_member(self, node: Node, members: Sequence[Node]) -> Any:
        """Let the cluster expect a `node` that was removed; it is started next. As `remove_member`,
        this is called again after an exception.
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

        It is called once for each node, while all are down. With `restores_online` they have
        started as a new cluster, and it is called for the leader until it raises no exception.
        """


def changes_members(kind: type[System]) -> bool:
    """Return whether a system has `remove_member`; a node may join by its command alone."""
    return kind.remove_member is not System.remove_member


def has_backups(kind: type[System]) -> bool:
    """Return whether a system has `save_backup`, and so `restore_backup` too."""
    return kind.save_backup is not System.save_backup
