"""What the documents name is there: imports, files, links, commands and their options."""

from __future__ import annotations

import ast
import importlib
import re
import tomllib
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote

import click
import page_commands
import pytest

from reprise.cluster.systems.catalogue import SHIPPED
from reprise.cluster.systems.compose import settings
from reprise.cluster.systems.described import Description
from reprise.commands.campaign.nightly import plan
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.reference.world_abilities import CAPABILITIES, named_nemeses
from reprise.commands.campaign.run.options import CLUSTER_OPTIONS
from reprise.commands.campaign.run.shared_plan import node_names
from reprise.commands.campaign.systems.fault_choice import check_faults
from reprise.commands.campaign.systems.options import OF_RUNS
from reprise.commands.cli import main
from reprise.commands.cli.error_handling import COMMANDS, load_command
from reprise.harness.fault_names import (
    fault_name,
)
from reprise.harness.scenario import REFERENCE, After, At, ExactFault, InOrder, OnEvent, Scenario
from reprise.nemesis.catalogue import ARGUMENTS, CATALOGUE
from reprise.nemesis.episodes import steps
from reprise.nemesis.episodes.steps import _WORDS, ROLES, VERBS
from reprise.nemesis.targets import DOWN, TARGETS
from reprise.workloads.catalogue import WORKLOADS

ROOT = Path(__file__).parents[1]
_PATTERNS = ("*.md", "docs/*.md", "benchmarks/**/README.md", "examples/*/*.md", "cluster/*/*.md")
PAGES = sorted(page for pattern in _PATTERNS for page in ROOT.glob(pattern))
INSIDE_THE_CLUSTER = ROOT / "cluster/reference/README.md"
TOPS = "cluster|commands|harness|nemesis|workloads|reports|benchmarks|examples|tests|docs"
CODE = (
    "cluster",
    "commands",
    "harness",
    "reports",
    "workloads",
    "nemesis",
    "benchmarks",
    "examples",
)
FAILING_PLAN = """\
name = "night"
shrink = "0s"

[[entries]]
name = "replays"
search = "registry"
budget = "1h"
keep_going = false
scenario = { bug = "B-S1", seed = 1, nodes = 1, concurrency = 1, time_limit_s = 2.0 }
"""


def found(pattern: str) -> Iterator[tuple[str, re.Match[str]]]:
    """(page, match) of each place in the documents."""
    for page in PAGES:
        for match in re.finditer(pattern, page.read_text(encoding="utf-8"), re.MULTILINE):
            yield page.name, match


def files_below(tops: tuple[str, ...]) -> list[Path]:
    """The programs, templates and scenarios in these folders."""
    kinds = {".py", ".html", ".js", ".toml", ".yml", ".yaml", ".cron", ".sh", ".txt"}
    return [path for top in tops for path in (ROOT / top).rglob("*") if path.suffix in kinds]


def prose(page: Path) -> str:
    """The text of a page without its fenced blocks."""
    return re.sub(r"(?ms)^```.*?^```", "", page.read_text(encoding="utf-8"))


def anchors(page: Path) -> set[str]:
    """What a link may name after `#`, by GitHub's rule."""
    headings = re.findall(r"(?m)^#+ (.*)$", prose(page))
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def links(page: Path) -> list[tuple[Path, str]]:
    """(file, anchor) of each link and picture that stays in the repository."""
    targets = re.findall(r'(?:\]\(|src=")(?!https?:)([^)"#]*)#?([^)"]*)', prose(page))
    return [((page.parent / file).resolve() if file else page, anchor) for file, anchor in targets]


def leads_somewhere(file: Path, anchor: str) -> bool:
    """Whether the file exists, and has the heading or the element that `anchor` names."""
    if not anchor or not file.exists():
        return file.exists()
    if file.suffix == ".html":
        return f' id="{anchor}"' in file.read_text(encoding="utf-8")
    return anchor in anchors(file)


def options_of(words: list[str]) -> set[str]:
    """The options of the command that `words` begin with."""
    command: click.Command = load_command(words[0])
    if isinstance(command, click.Group):
        command = command.commands.get(words[1], command)
    options = {
        name
        for parameter in command.params
        for name in (*parameter.opts, *parameter.secondary_opts)
    }
    return {*options, "--help"}


def test_imports_in_the_documents_work() -> None:
    """Each `from ... import ...` of our packages finds its names."""
    checked = 0
    for page, match in found(rf"^ *from ((?:reprise|{TOPS})[\w.]*) import ([\w, ]+)$"):
        module = importlib.import_module(match[1])
        for name in match[2].split(", "):
            assert hasattr(module, name), f"{page}: {match[0]}"
            checked += 1

    assert checked


def test_files_in_the_documents_exist() -> None:
    """Each path below a folder of the project leads to something."""
    missing = [
        f"{page}: {match[1]}"
        for page, match in found(rf"`((?:{TOPS})/[\w/.-]*[\w/])`")
        if not (ROOT / match[1]).exists()
    ]

    assert missing == []


@pytest.mark.slow
def test_pages_named_in_the_code_exist() -> None:
    """So do their headings. Pages of other projects have their address beside them."""
    missing = [
        f"{file.relative_to(ROOT)}: {line.strip()}"
        for file in (*ROOT.glob("*.py"), *ROOT.glob("*.yml"), ROOT / "reprise", *files_below(CODE))
        for line in file.read_text(encoding="utf-8").splitlines()
        for page, anchor in re.findall(r"\b((?:docs|examples/\w+)/[\w-]+\.md)#?([\w-]*)", line)
        if "https://" not in line and not leads_somewhere(ROOT / page, anchor)
    ]

    assert missing == []


def test_commands_in_the_documents_have_their_options() -> None:
    """Each line that starts `reprise` names a command that exists and only options that
    it takes.
    """
    wrong = []
    for page, match in found(r"^ *(?:\$ )?(?:\./)?reprise ([a-z]+.*)$"):
        words = re.split(r" {2,}|#", match[1])[0].split()
        assert words[0] in COMMANDS, f"{page}: {match[0]}"
        parts = [words]
        if words[0] == "control":  # another command follows its options
            inner = next(at for at, word in enumerate(words) if at and word in COMMANDS)
            parts = [words[:inner], words[inner:]]
        for part in parts:
            unknown = {*re.findall(r"(?<![\w-])--[a-z-]+", " ".join(part))} - options_of(part)
            wrong += [f"{page}: {match[0].strip()}: {option}" for option in unknown]

    assert wrong == []


def commands_that_nothing_runs(page: Path) -> list[str]:
    """The commands of a page without a test, a benchmark or a mark."""
    return [
        f"{page.name}: {command.text}"
        for example in page_commands.examples_of(page)
        for command in example
        if (runner := page_commands.runner_of(page, command)) != page_commands.MARK
        and not (ROOT / runner).is_file()
    ]


@pytest.mark.slow
def test_something_runs_every_command_of_the_pages() -> None:
    """A test or a benchmark does, or the page says what CI lacks for it."""
    left = [line for page in page_commands.PAGES for line in commands_that_nothing_runs(page)]

    assert not left, "\n".join([page_commands.HOW, "", *left])


@pytest.mark.parametrize(
    ("text", "is_run"),
    [
        ("```\n./reprise run set --system ./mydb.py\n```", True),
        ("```\n./reprise run set --system ./app.toml\n```", False),
        ("```toml app.toml\n```\n```\n./reprise run set --system ./app.toml\n```", True),
        ("```\n./reprise run set --system ./app.toml  # not run in CI: needs app\n```", True),
        ("```console\n$ make test\n```", False),
        ("    ./reprise replay FOLDER\n", False),
        ("Type `reprise run set --world ssh`.", False),
        ("Type `reprise nightly examples/missing.toml`.", False),
        ("Type `.venv/bin/python benchmarks/missing.py`.", False),
        ("The option `reprise replay --until` stops it.", True),
    ],
)
def test_a_command_that_nothing_runs_is_found(text: str, is_run: bool, tmp_path: Path) -> None:
    """So it is in a block, indented, and in prose."""
    page = tmp_path / "page.md"
    page.write_text(f"{text}\n")

    assert (commands_that_nothing_runs(page) == []) is is_run


@pytest.mark.slow
def test_links_lead_to_files_and_headings() -> None:
    """Each link between pages finds its file, and the heading that it names."""
    broken = [
        f"{page.name}: {file.name}#{anchor}"
        for page in PAGES
        for file, anchor in links(page)
        if not leads_somewhere(file, anchor)
    ]

    assert broken == []


@pytest.mark.slow
@pytest.mark.long("pages")
def test_links_of_reports_lead_to_files_and_elements(tmp_path: Path) -> None:
    """A failed nightly run has its own page, and those of its search."""
    plan = tmp_path / "night.toml"
    plan.write_text(FAILING_PLAN)
    assert main(["nightly", str(plan), "--store", str(tmp_path / "store")]) == 1
    pages = sorted(tmp_path.rglob("*.html"))
    link = re.compile(r'<\w[^<>]* (?:href|src)="(?!\w+:)([^"#]*)#?([^"&]*)')

    broken = [
        f"{page.relative_to(tmp_path)}: {file}#{anchor}"
        for page in pages
        for file, anchor in link.findall(page.read_text(encoding="utf-8"))
        if not leads_somewhere(page.parent / unquote(file) if file else page, anchor)
    ]

    assert {page.name for page in pages} >= {"index.html", "report.html"}
    assert broken == []


def options_without_help(command: click.Command) -> Iterator[str]:
    """The visible options of a command and its subcommands that ``--help`` does not explain."""
    for option in command.params:
        if isinstance(option, click.Option) and not option.hidden and not option.help:
            yield max(option.opts, key=len)
    for subcommand in getattr(command, "commands", {}).values():
        yield from options_without_help(subcommand)


def public_keys() -> set[str]:
    """The keys of scenarios, systems, plans and ``x-reprise``, and the options of ``-o``."""
    tables = (Scenario, ExactFault, Description, plan._File, plan.WrittenEntry)
    keys = {key for table in tables for key in table.__struct_encode_fields__}
    keys |= {*settings.AS_IN_TOML, *settings._OF_SERVICES, *settings._AT_THE_TOP}
    keys |= {*CLUSTER_OPTIONS, *OF_RUNS}
    return keys.union(
        *(trigger.__struct_encode_fields__ for trigger in (At, After, OnEvent, InOrder)),
        *(workload.options for workload in WORKLOADS.values()),
        *(load_system(entry.name).options for entry in SHIPPED),
    )


@pytest.mark.slow
def test_every_option_and_key_is_documented() -> None:
    """Each is explained by ``--help``, or stands in the manual as code."""
    pages = (*ROOT.glob("docs/*.md"), INSIDE_THE_CLUSTER)
    manual = "".join(page.read_text(encoding="utf-8") for page in pages)
    code = " ".join(re.findall(r"(?ms)^```.*?^```|`[^`\n]+`", manual))
    names = public_keys()
    for name in COMMANDS:
        names.update(options_without_help(load_command(name)))

    assert sorted(names - {*re.findall(r"[\w-]+", code)}) == []


def test_the_pages_of_the_wheel_link_only_to_its_files() -> None:
    """An installed package has neither tests nor the scripts of benchmarks."""
    targets = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["build"][
        "targets"
    ]
    included = targets["wheel"]["force-include"]
    shipped = [
        (ROOT / source).resolve() for source in included if included[source] == f"reprise/{source}"
    ]
    pages = [
        page for path in shipped for page in (path, *path.rglob("*.md")) if page.suffix == ".md"
    ]
    linked = {file for page in pages for file, _ in links(page)}

    assert [file for file in linked if not any(map(file.is_relative_to, shipped))] == []


def test_every_page_is_in_the_index() -> None:
    """The front page links to that."""
    index = "docs/README.md"
    pages = {page.resolve() for page in ROOT.glob("docs/*.md")}
    listed = {file for file, anchor in links(ROOT / index) if not anchor}

    assert pages - listed - {(ROOT / index).resolve()} == set()


def test_every_command_and_benchmark_is_listed() -> None:
    """Each stands in the table of its page."""
    commands = re.findall(r"(?m)^\| (`[a-z].*?) \|", prose(ROOT / "docs/commands.md"))
    benchmarks = prose(ROOT / "benchmarks/README.md")
    scripts = [script.name for script in ROOT.glob("benchmarks/*.py")]

    assert {*re.findall(r"`([a-z]+)", " ".join(commands))} == {*COMMANDS}
    assert [name for name in scripts if f"`{name}" not in benchmarks] == []


def pages_of_faults() -> str:
    """The text that describes faults, those of the reference cluster included."""
    pages = (ROOT / "docs/faults.md", ROOT / "docs/reference-cluster.md", INSIDE_THE_CLUSTER)
    return "".join(map(prose, pages))


def test_every_nemesis_exact_fault_and_step_is_listed() -> None:
    """Each stands in a table of faults; a step that only a search writes, in a docstring."""
    cells = re.findall(r"(?m)^\| (`.*?) \|", pages_of_faults())
    listed = {*re.findall(r"`([a-z-]+)", " ".join(cells))}
    listed.update(re.findall(r"(?m)^\* ``([a-z-]+)", steps.__doc__ or ""))

    stored = {*VERBS, *ARGUMENTS, *(row.name for row in CATALOGUE if row.name)}

    assert {*map(fault_name, stored)} - listed == set()


def test_every_argument_of_a_fault_is_documented() -> None:
    """So are the targets, and the words that a step takes, such as the shapes of partitions."""
    code = " ".join(re.findall(r"`[^`\n]+`", pages_of_faults()))
    arguments = [
        shape.__struct_fields__ for forms in ARGUMENTS.values() for shape in forms if shape
    ]

    names = {*ROLES, *TARGETS, DOWN}.union(*arguments, *_WORDS.values())

    assert sorted(names - {*re.findall(r"[\w-]+", code)}) == []


@pytest.mark.parametrize("command", COMMANDS)
def test_every_command_explains_itself(command: str) -> None:
    """Each command has a help text."""
    assert load_command(command).help


def lacking_nemeses(world: str, system: str) -> list[str]:
    """The nemeses that a cluster has in some world, but not in this one."""

    def possible(where: str) -> list[str]:
        scenario = Scenario(workload="set", system=system, world=where, nemesis=["all"])
        if system == REFERENCE:
            return named_nemeses(scenario, {"nodes": node_names(scenario.nodes)})
        return check_faults(scenario)

    anywhere = {name for world in CAPABILITIES for name in possible(world)}
    return sorted(map(fault_name, anywhere - {*possible(world)}))


def test_the_table_of_worlds_is_that_of_the_code() -> None:
    """If it is not, the message has the rows to copy."""
    rows = ""
    for world in CAPABILITIES:
        lacking = [lacking_nemeses(world, system) for system in ("etcd", REFERENCE)]
        cells = [", ".join(f"`{name}`" for name in names) or "nothing" for names in lacking]
        rows += f"| `{world}` | {' | '.join(cells)} |\n"

    assert rows in prose(ROOT / "docs/faults.md"), rows


def strings_of(source: str) -> Iterator[str]:
    """The string literals of a module, without its docstrings."""
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    for node in nodes:
        if isinstance(node, ast.Constant) and node not in docstrings:
            yield str(node.value)


def test_the_source_has_each_message_of_the_troubleshooting_page() -> None:
    """One module has all parts of a message in its strings; `...` separates the parts."""
    cells = re.findall(r"(?m)^\| (`.*?) \|", prose(ROOT / "docs/troubleshooting.md"))
    messages = re.findall(r"`(.*?)`", " ".join(cells))
    files = files_below(("cluster", "commands", "harness", "reports", "workloads"))
    sources = [file.read_text(encoding="utf-8") for file in files if file.suffix == ".py"]

    # Parsing every module would take seconds, so the text is searched first.
    joined = {source: re.sub(r'"\n *f?"', "", source) for source in sources}

    def has(source: str, message: str) -> bool:
        parts = message.split(" ... ")
        if not all(part in joined[source] for part in parts):
            return False
        strings = "\n".join(strings_of(source))
        return all(part in strings for part in parts)

    assert messages
    assert [
        message for message in messages if not any(has(source, message) for source in sources)
    ] == []
