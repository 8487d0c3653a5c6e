"""The style of the project, as tests: what a reviewer should not have to say twice.

Rules that ruff or mypy know are theirs (tests/test_quality.py). Here stand sizes, words, and
purity: everything in `cluster`, `nemesis`, `workloads`, `harness` is deterministic unless it stands
in `EDGES` with its reason.
"""

from __future__ import annotations

import ast
import re
import tomllib
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from reprise import cluster, harness, nemesis, reports, workloads
from reprise.harness.version import VERSION

ROOT = Path(__file__).parents[1]
PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")

MODULE_LINES_MAX = 600
FUNCTION_LINES_MAX = 70

EDGES = {
    "cluster/reference/client.py": "a client of real processes speaks over sockets",
    "cluster/reference/node/connections.py": "the frames of a real connection",
    "cluster/reference/node/key_file.py": "real files: a pipe must not block",
    "cluster/reference/node/key_service.py": "a question to a real key service",
    "cluster/reference/node/main.py": "a real process begins here",
    "cluster/reference/node/server.py": "the asyncio shell around the node",
    "cluster/reference/node/trace_file.py": "a real process keeps its trace in a file of its own",
    "cluster/reference/storage/mounted_disk.py": "real files",
    "cluster/reference/storage/real_disk.py": "real files",
    "cluster/reference/storage/undo_file.py": "real files",
    "cluster/reference/storage/vfs.py": (
        "SQLite wants file names made by os.path and the constants of os"
    ),
    "cluster/atomic_files.py": "real files",
    "cluster/command_name.py": "how a person called the program",
    "cluster/masking/variables.py": "a path that exists is no secret",
    "cluster/reference/query_cli.py": "a question from a shell to a running cluster",
    "cluster/reference/node/start_rotation.py": "an administrator inside a real process",
    "cluster/reference/node/start_node.py": "a person starts a real process",
    "cluster/worlds/hosts/docker/": "containers, the daemon, programs that build images",
    "cluster/worlds/linux/archives.py": "real files",
    "cluster/worlds/linux/clock_library.py": "builds the library; tells it when a drift began",
    "cluster/worlds/disks/crash_images/image_files.py": "real files",
    "cluster/worlds/disks/crash_images/reused_folder.py": "real files",
    "cluster/worlds/disks/shared_store.py": "real files, which last as long as a real process",
    "cluster/worlds/linux/change_watch.py": "system calls",
    "cluster/worlds/disks/recording/": "traces a real program on real files",
    "cluster/worlds/disks/directory_tree.py": "real files",
    "cluster/worlds/file_tree.py": "real files",
    "cluster/worlds/linux/watchdog.py": "a thread that measures real time, and signals",
    "cluster/worlds/waits.py": "waits for real programs and locks",
    "cluster/worlds/linux/guard.py": "starts a process",
    "cluster/worlds/linux/limits.py": "limits of real processes and disks",
    "cluster/worlds/linux/linux_calls.py": "system calls",
    "cluster/worlds/linux/machine_speed.py": "measures the real processor",
    "cluster/worlds/linux/orphans.py": "ends real processes",
    "cluster/worlds/network/node_tables.py": "runs nft for all nodes at once",
    "cluster/worlds/network/packet_queue.py": "starts the daemon that holds packets",
    "cluster/worlds/network/packet_queue_daemon.py": "packets of the kernel, in real time",
    "cluster/worlds/network/packet_queue_duplicates.py": "sends real packets",
    "cluster/python_path.py": "sets a variable for child processes",
    "cluster/worlds/linux/programs.py": "runs programs of the host",
    "cluster/worlds/linux/repair_journal.py": (
        "knows the process that a change of the host belongs to"
    ),
    "cluster/worlds/disks/loop_disk.py": "mounts real file systems",
    "cluster/worlds/linux/short_path.py": "a real folder, with a name that no other run has",
    "cluster/worlds/linux/portable_files.py": "real files",
    "cluster/worlds/linux/sparse_files.py": "real files",
    "cluster/worlds/disks/written_files.py": "real files, and those that real processes have open",
    "cluster/worlds/disks/mounted/__main__.py": "a real process begins here",
    "cluster/worlds/disks/mounted/assertion_file.py": "notes the real time of each write",
    "cluster/worlds/disks/mounted/backing.py": "real files",
    "cluster/worlds/disks/mounted/caller.py": "reads in /proc what a thread waits for",
    "cluster/worlds/disks/mounted/recorded_volume.py": "reads real files",
    "cluster/worlds/disks/mounted/stream.py": "writes a real file, with real times",
    "cluster/worlds/disks/crash_images/crash_states.py": "its random numbers have a given seed",
    "cluster/worlds/disks/mounted/connection.py": "mounts, and reads the requests of the kernel",
    "cluster/worlds/disks/mounted/requests.py": "serves these requests, with real times",
    "cluster/worlds/disks/mounted/protocol.py": "encodes the names of real files",
    "cluster/worlds/disks/mounted/kept_files.py": "real files",
    "cluster/worlds/disks/extended_attributes.py": "real files",
    "cluster/worlds/linux/call_counter.py": "counts the calls of real processes",
    "cluster/worlds/linux/held_calls.py": "filters the calls of a real process",
    "cluster/worlds/disks/mounted/control.py": "a socket and a thread beside FUSE's loop",
    "cluster/worlds/disks/mounted/crash_gate.py": (
        "holds a thread of FUSE until the harness releases it"
    ),
    "cluster/worlds/disks/mounted/daemon_watch.py": "asks a real daemon whether it answers",
    "cluster/worlds/disks/mounted/mount_table.py": "real mounts",
    "cluster/worlds/disks/mounted/held_caller.py": "traces a real thread for a real time",
    "cluster/worlds/disks/mounted/held_changes.py": "waits at pipes for a real time",
    "cluster/worlds/disks/mounted/writeback.py": "a thread that syncs real mounts",
    "cluster/worlds/disks/mounted/unseen_calls.py": "a thread that answers real calls",
    "cluster/worlds/disks/mounted/operations.py": "what FUSE calls",
    "cluster/worlds/disks/mounted/power_disk.py": "starts and ends a daemon",
    "cluster/worlds/disks/mounted/private_folders.py": "makes and removes folders",
    "cluster/worlds/disks/mounted/socket_name.py": (
        "a descriptor of a folder, for a name that is short"
    ),
    "cluster/worlds/disks/mounted/sparse_file.py": "real files",
    "cluster/worlds/disks/mounted/handle.py": "real files",
    "cluster/worlds/disks/mounted/volume.py": (
        "real files, and the numbers of errors and flags in os"
    ),
    "cluster/long_waits.py": "a timer that prints a line, and decides nothing",
    "cluster/user_cache.py": "a variable names the folder",
    "cluster/worlds/images/": "real files and mounts",
    "cluster/worlds/hosts/namespaces/": "real processes in namespaces of their own",
    "cluster/worlds/hosts/simulator/": (
        "traces real processes, to which it gives time, network and randomness"
    ),
    "cluster/worlds/reference/local/": "real processes, ports and time",
    "cluster/worlds/masked_folder.py": "real files, and a process that outlasts the harness",
    "cluster/worlds/reference/processes/": "real time, signals and connections",
    "cluster/worlds/reference/docker/": "containers and their processes",
    "cluster/worlds/reference/ssh/": "connections, and nodes on other hosts",
    "cluster/worlds/real_time/": "real time and signals",
    "cluster/worlds/disks/mapped_files.py": "real files",
    "cluster/worlds/guard_process.py": "waits for the end of another process",
    "cluster/worlds/linux/cleanup.py": "ends real processes",
    "cluster/worlds/linux/entering.py": "real mounts",
    "cluster/worlds/linux/open_watch.py": "system calls",
    "cluster/worlds/log_tail.py": "real files",
    "cluster/worlds/ssh_agent.py": "the process that keeps a node on its host",
    "cluster/systems/": "clients of other programs",
    "cluster/worlds/system/": "other programs, their clients and real time",
    "cluster/worlds/hosts/ssh/": "connections, and the process that keeps a node on its host",
    "cluster/worlds/tape.py": "random.Random, seeded: the one source of all draws",
    "commands/campaign/": "runs many seeds, in many processes, and says how long they took",
    "commands/cli/": "the command line",
    "harness/fetching.py": "starts the installer",
    "harness/own_release.py": "asks git for the commit of Reprise",
    "harness/formats/unpacking.py": "a temporary copy of a file",
    "harness/git.py": "runs git",
    "harness/records/night_folder.py": "a journal that is synced",
    "workloads/promise/load.py": "gives a user's function a random.Random, seeded from the tape",
    "workloads/promise/parts.py": "tries that function once, with a fixed seed",
    "commands/templates/": "files for users, with clients and servers of their own",
}
"""Where time, randomness, processes and sockets may be touched, and why."""

IMPURE_MODULES = frozenset(
    [
        "asyncio",
        "datetime",
        "multiprocessing",
        "os",
        "random",
        "secrets",
        "socket",
        "subprocess",
        "tempfile",
        "threading",
        "time",
        "uuid",
    ]
)

ORDER_FREE = frozenset(["all", "any", "frozenset", "len", "max", "min", "set", "sorted", "sum"])
"""Calls whose result does not depend on the order in which they see the elements."""

FORBIDDEN_NAMES = re.compile(r"\b(utils?|helpers?|misc|common)\b", re.IGNORECASE)


def sources(*folders: str) -> list[Path]:
    """The Python files below `folders`, sorted."""
    return sorted(path for folder in folders for path in (ROOT / folder).rglob("*.py"))


@cache
def tree(path: Path) -> ast.Module:
    """The syntax tree of a file."""
    return ast.parse(path.read_text(encoding="utf-8"), str(path))


@pytest.fixture(scope="module", autouse=True)
def _forget_the_trees() -> Iterator[None]:
    """They are millions of objects, which would slow each later fork and garbage collection."""
    yield
    tree.cache_clear()


@cache
def name(path: Path) -> str:
    """The path as it is spoken of."""
    return path.relative_to(ROOT).as_posix()


def is_pure(path: Path) -> bool:
    """Whether a file must be deterministic."""
    return name(path).split("/")[0] != "reports" and not any(
        name(path) == edge or (edge.endswith("/") and name(path).startswith(edge)) for edge in EDGES
    )


PURE = [path for path in sources(*PACKAGES) if is_pure(path)]


def test_modules_are_short() -> None:
    """No module is longer than 600 lines."""
    long = [
        name(path)
        for path in sources(*PACKAGES)
        if len(path.read_text().splitlines()) > MODULE_LINES_MAX
    ]

    assert long == []


@pytest.mark.slow
def test_functions_fit_on_a_screen() -> None:
    """No function, in code or in tests, is longer than 70 lines."""
    long = [
        f"{name(path)}:{node.lineno} {node.name}"
        for path in sources(*PACKAGES, "tests", "benchmarks", "examples")
        for node in ast.walk(tree(path))
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef))
        and (node.end_lineno or 0) - node.lineno + 1 > FUNCTION_LINES_MAX
    ]

    assert long == []


@pytest.mark.slow
def test_modules_open_with_a_docstring() -> None:
    """Every module that holds anything begins with a docstring."""
    silent = [
        name(path)
        for path in sources(*PACKAGES, "benchmarks", "examples")
        if tree(path).body and ast.get_docstring(tree(path)) is None
    ]

    assert silent == []


@pytest.mark.slow
def test_tests_say_what_they_show() -> None:
    """Every test has a docstring."""
    silent = [
        f"{name(path)}:{node.lineno} {node.name}"
        for path in sources("tests")
        for node in ast.walk(tree(path))
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef))
        and node.name.startswith("test_")
        and ast.get_docstring(node) is None
    ]

    assert silent == []


def test_test_files_have_names_of_their_own() -> None:
    """No two test files share a name, so that a name in an error says which."""
    names = [path.name for path in sources("tests") if path.name.startswith("test_")]

    assert sorted(set(names)) == sorted(names)


def imported(path: Path) -> Iterator[tuple[int, str]]:
    """(line, top module) of every import of a file."""
    for node in ast.walk(tree(path)):
        if isinstance(node, ast.Import):
            yield from ((node.lineno, alias.name.split(".")[0]) for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            yield node.lineno, node.module.split(".")[0]


@pytest.mark.slow
def test_what_decides_touches_nothing() -> None:
    """Pure modules import no clock, randomness, process, thread or socket."""
    touching = [
        f"{name(path)}:{line} imports {module}"
        for path in PURE
        for line, module in imported(path)
        if module in IMPURE_MODULES
    ]

    assert touching == []


def test_edges_exist() -> None:
    """Every edge that is allowed for is there: the list does not outlive its reasons."""
    assert [edge for edge in EDGES if not (ROOT / edge).exists()] == []


NOT_IN_EVERY_BUILD = re.compile(
    r"os\.(RWF_\w+|MFD_\w+|P_PIDFD|copy_file_range|memfd_create|pidfd_open|posix_spawnp?)"
    r"|signal\.pidfd_send_signal|fcntl\.F_\w*SEAL\w*|mmap\.MADV_FREE|select\.EPOLLEXCLUSIVE"
    r"|socket\.(TCP_NOTSENT_LOWAT|SO_INCOMING_CPU|IPPROTO_MPTCP|IPV6_DONTFRAG|IPV6_\w*PATHMTU)"
)
"""What Debian's Python has and conda-forge's lacks; `posix_spawn` lacks its argument `setsid`."""


def names_of_some_builds(module: ast.Module) -> list[str]:
    """The names in a module that not every build of Python has."""
    names = []
    for node in ast.walk(module):
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name):
            names.append(f"{node.value.id}.{node.attr}")
        elif isinstance(node, ast.ImportFrom):
            names += [f"{node.module}.{alias.name}" for alias in node.names]
    return [*filter(NOT_IN_EVERY_BUILD.fullmatch, names)]


@pytest.mark.slow
def test_nothing_needs_a_certain_build_of_python() -> None:
    """Calls and constants that a build may lack come from `cluster.worlds.linux.linux_calls`."""
    uses = [
        f"{name(path)}: {used}"
        for path in [*sources(*PACKAGES, "examples"), *ROOT.glob("src/reprise/*.py")]
        for used in names_of_some_builds(tree(path))
    ]

    assert uses == []


@pytest.mark.parametrize("code", ["os.pidfd_open(1)", "from os import O_SYNC, RWF_SYNC"])
def test_a_name_of_some_builds_is_seen(code: str) -> None:
    """The rule above sees the ways in which it is usually broken."""
    assert len(names_of_some_builds(ast.parse(code))) == 1


class SetIteration(ast.NodeVisitor):
    """Finds iterations over sets whose order could reach a result.

    Known to be sets: literals, comprehensions, calls of set and frozenset, and names or attributes
    of self that are assigned one of these anywhere in the file.
    """

    def __init__(self, module: ast.Module) -> None:
        self.found: list[int] = []
        self._free: set[ast.AST] = set()
        self._names = {
            spelled
            for node in ast.walk(module)
            if isinstance(node, (ast.Assign, ast.AnnAssign))
            and node.value
            and self._is_set(node.value)
            for target in (node.targets if isinstance(node, ast.Assign) else [node.target])
            if (spelled := self._spelled(target))
        }
        self.visit(module)

    def _spelled(self, node: ast.AST) -> str:
        return ast.unparse(node) if isinstance(node, (ast.Name, ast.Attribute)) else ""

    def _is_set(self, node: ast.AST) -> bool:
        if isinstance(node, (ast.Set, ast.SetComp)):
            return True
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
            return node.func.id in {"set", "frozenset"}
        return bool(self._spelled(node)) and self._spelled(node) in getattr(self, "_names", ())

    def visit_For(self, node: ast.For) -> None:
        if self._is_set(node.iter):
            self.found.append(node.lineno)
        self.generic_visit(node)

    def visit_Call(self, node: ast.Call) -> None:
        called = node.func.id if isinstance(node.func, ast.Name) else ""
        if called in ORDER_FREE:
            self._free.update(node.args)
        elif called in {
            "list",
            "tuple",
            "enumerate",
            "iter",
            "next",
            "zip",
            "map",
            "filter",
            "dict",
        } and any(self._is_set(argument) for argument in node.args):
            self.found.append(node.lineno)
        self.generic_visit(node)

    def _comprehension(self, node: ast.ListComp | ast.GeneratorExp | ast.DictComp) -> None:
        if node not in self._free and any(self._is_set(part.iter) for part in node.generators):
            self.found.append(node.lineno)
        self.generic_visit(node)

    visit_ListComp = visit_GeneratorExp = visit_DictComp = _comprehension  # noqa: N815 - ast names them


@pytest.mark.slow
def test_nothing_depends_on_the_order_of_a_set() -> None:
    """Pure modules never iterate over a set where the order could matter: it changes with every
    process.
    """
    iterating = [f"{name(path)}:{line}" for path in PURE for line in SetIteration(tree(path)).found]

    assert iterating == []


@pytest.mark.parametrize(
    "code",
    [
        "for x in {1, 2}: pass",
        "names = set(y)\n[x for x in names]",
        "list({x for x in y})",
        "self.a = set()\nfor x in self.a: pass",
    ],
)
def test_set_iteration_is_seen(code: str) -> None:
    """The rule above sees the ways in which it is usually broken."""
    assert SetIteration(ast.parse(code)).found != []


@pytest.mark.parametrize(
    "code",
    [
        "sorted({1, 2})",
        "any(x for x in {1, 2})",
        "{x for x in {1, 2}}",
        "for x in sorted(set(y)): pass",
    ],
)
def test_order_free_use_of_a_set_is_allowed(code: str) -> None:
    """Uses whose result is the same in every order are no finding."""
    assert SetIteration(ast.parse(code)).found == []


def test_every_module_has_a_subject() -> None:
    """No module is called utils, helpers, misc or common: such a name says nothing of
    its contents.
    """
    nameless = [
        name(path)
        for path in sources(*PACKAGES)
        if FORBIDDEN_NAMES.search(path.stem.replace("_", " "))
    ]

    assert nameless == []


@pytest.mark.slow
def test_nothing_is_left_for_later() -> None:
    """No TO-DO marker stands in the tree: what is missing is an issue or a sentence in the
    documentation.
    """
    marker = re.compile(r"\b(TO" + r"DO|FIX" + r"ME|X" + r"XX)\b")
    left = [
        f"{name(path)}:{number}"
        for path in [
            *sources(*PACKAGES, "tests", "benchmarks", "examples"),
            *sorted((ROOT / "reports/assets").iterdir()),
        ]
        for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1)
        if marker.search(line)
    ]

    assert left == []


def test_markdown_has_one_title() -> None:
    """Every Markdown file has exactly one heading of the first level, and it comes first."""
    files = sorted(ROOT.glob("*.md")) + sorted((ROOT / "docs").rglob("*.md"))
    wrong = []
    for path in files:
        text = re.sub(
            r"^```.*?^```", "", path.read_text(encoding="utf-8"), flags=re.MULTILINE | re.DOTALL
        )
        if len(re.findall(r"^# ", text, re.MULTILINE)) != 1 or not text.startswith("# "):
            wrong.append(name(path))

    assert wrong == []


def test_version_is_said_once() -> None:
    """pyproject.toml and harness.version agree."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]

    assert project["version"] == VERSION


def test_imports_come_from_the_checkout() -> None:
    """The packages under test are the folders at the top, so that tracebacks name them."""
    strangers = [
        package.__name__
        for package in (cluster, harness, nemesis, reports, workloads)
        if Path(package.__path__[0]).parent != ROOT
    ]

    assert strangers == []


def test_locks_name_the_same_versions() -> None:
    """What a user gets is what the tests ran with: each line of the small lock stands in the large
    one.
    """
    small, large = (
        {
            line.partition(" ;")[0]  # a marker tells who needs a package, not which version
            for line in (ROOT / lock).read_text().splitlines()
            if not line.startswith("#")
        }
        for lock in ("requirements.lock", "requirements-dev.lock")
    )

    assert set() == small - large


KNOW_THE_KIND = [
    "commands/campaign/project/systems.py",  # the name is taken, and has no class
    # refuses to simulate a system as if it were the reference cluster
    "commands/campaign/reference/plan.py",
    "commands/campaign/subjects/catalogue.py",  # chooses the implementation
    "harness/scenario.py",  # the default
]


def tells_the_kinds_apart(module: ast.Module) -> bool:
    """Whether a module uses the name of the reference cluster or the class of a subject, or
    compares a `system` with a literal.
    """
    marks = {"REFERENCE", "OWN_SYSTEM", "ReferenceCluster", "SystemUnderTest"}
    for node in ast.walk(module):
        if getattr(node, "id", getattr(node, "attr", "")) in marks:
            return True
        if isinstance(node, ast.Compare) and re.search(r"system\b.*'reprise'", ast.unparse(node)):
            return True
    return False


@pytest.mark.slow
def test_four_files_know_which_kind_is_tested() -> None:
    """All others ask the `Subject` of the scenario."""
    knowing = [name(path) for path in sources(*PACKAGES) if tells_the_kinds_apart(tree(path))]

    assert knowing == KNOW_THE_KIND


@pytest.mark.parametrize(
    "code",
    [
        "a.system != REFERENCE",
        "isinstance(a, system.SystemUnderTest)",
        "a.system in ('', 'reprise')",
    ],
)
def test_a_question_for_the_kind_is_seen(code: str) -> None:
    """The rule above sees the ways in which it is usually broken."""
    assert tells_the_kinds_apart(ast.parse(code))


UNCLEAR = re.compile(r"(?:spec|specification|design),? §|our own (?:cluster|node)", re.IGNORECASE)


@pytest.mark.slow
def test_the_source_cites_no_missing_text_and_names_the_reference_cluster() -> None:
    """A rule is stated in place, not as a section of a specification that the repository lacks."""
    unclear = [
        f"{name(path)}: {found[0]}"
        for path in sources(*PACKAGES, "examples")
        if (found := UNCLEAR.search(" ".join(path.read_text().split())))
    ]

    assert unclear == []


def is_truth_value(node: ast.expr) -> bool:
    """Whether an expression is a comparison, a negation or a call of `bool`."""
    return (
        isinstance(node, ast.Compare)
        or (isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not))
        or (isinstance(node, ast.Call) and getattr(node.func, "id", "") == "bool")
    )


@pytest.mark.slow
def test_no_string_or_list_is_multiplied_by_a_truth_value() -> None:
    """A conditional expression says the same without a trick."""
    sequences = (ast.List, ast.Tuple, ast.JoinedStr)
    tricks = [
        f"{name(path)}:{node.lineno}"
        for path in sources(*PACKAGES)
        for node in ast.walk(tree(path))
        if isinstance(node, ast.BinOp)
        and isinstance(node.op, ast.Mult)
        and is_truth_value(node.right)
        and (isinstance(node.left, sequences) or isinstance(getattr(node.left, "value", 0), str))
    ]

    assert tricks == []
