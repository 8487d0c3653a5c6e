"""The commands on the pages of the documentation, and what runs each of them.

`tests/test_docs.py` fails if nothing runs one. Most are run by
`tests/real/test_page_commands.py`, in a project with the files in `PROJECT`.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from reprise.commands.cli.error_handling import COMMANDS

ROOT = Path(__file__).parents[2]
PAGES = [ROOT / "README.md", *sorted(ROOT.glob("docs/*.md")), ROOT / "examples/systems/README.md"]
PROOF = "tests/real/test_page_commands.py"
MARK = "not run in CI:"
PROJECT = (
    *("mydb.py", "mydb.toml", "db"),
    *("history.edn", "a.edn", "b.edn", "registers.edn"),
)
"""The files that the proof provides, beside `examples`, RUN and ``store/latest``."""

RUN_BY = {
    r"reprise control ": "tests/real/test_control_container.py",
    r"^(\./)?reprise run$": "tests/real/test_readme.py",
    r" --system \./compose\.yaml": "tests/real/test_compose_examples.py",
    r"^docker compose run ": "tests/real/test_compose_verdict.py",
    r"^docker[ -]compose ": "tests/real/test_docker_compose.py",
    r"reprise keys protect |^vault |^export VAULT": "tests/real/test_vault.py",
    r"reprise keys |\.reference_node |node\.key$": "tests/real/test_data_keys_on_processes.py",
    r"reprise repair ": "tests/real/test_repair_on_processes.py",
    r" --hosts ": "tests/real/test_ssh_world.py",
    r" -m dask | --scheduler tcp:": "tests/real/test_many_machines.py",
    r"reprise guard ": "tests/real/test_guard_of_changes.py",
    r" shy-eagle\b": "tests/real/test_bugs_by_name.py",
    r" store/latest --debug$": "tests/real/test_pdb_in_a_store.py",
    r" RUN --debug\b": "tests/unit/cli/test_cli_debug.py",
    r" --debug |^gdb |^py-spy ": "tests/real/test_debugger.py",
    r" -o (first_)?versions=": "tests/real/test_system_upgrades.py",
    r"reprise bisect ": "tests/real/test_bisect.py",
    r"sphinx-build ": "tests/real/test_manual_site.py",
    r"reprise serve": "tests/real/test_small_commands.py",
    r"reprise fetch|-m pip install PACKAGE": "tests/real/test_entry_script.py",
    r"reprise test": ".ci/run",
    r"^git clone |^cd reprise$": "benchmarks/first_start.py",
    r"^pip install 'reprise-harness": "tests/real/test_install_with_pip.py",
}
"""Commands that need more than a folder, and the test that runs them with hosts and paths of its
own.
"""

FAILING = (
    r" --compat original| --bug | -o appendfsync=everysec|/lost-broadcast\.toml",
    r"^failure-to-test: (\S+ nightly|pytest) ",
    r" history\.edn .* serializable$| b\.edn ",
    r" search watch --system etcd$",  # a bug of etcd 3.4.23
    r"^simulation: .* search ",  # mydb has a bug wherever a block needs RUN
)
"""Patterns of ``PAGE: COMMAND`` for commands that exit with 1, though the page shows no output."""
TRACEBACK = "Traceback (most recent call last)"

HOW = f"""Nothing runs these commands. For each, do one of these:
* Use only what {PROOF} provides:
  {", ".join(PROJECT)}, examples/..., RUN, store/latest,
  and the files of the same page, in blocks that open like ```toml app.toml
  Try it: ./reprise test {PROOF} -n 0 -k PAGE
* Add the test that runs it to RUN_BY in tests/support/page_commands.py.
* If CI lacks something, say so on its line: # {MARK} needs ...
  In prose that is <!-- {MARK} needs ... -->"""

_BLOCK = re.compile(r"(?ms)^```(\w*) ?([^\n]*)\n(.*?)^```$")
_INDENTED = re.compile(r"(?m)(?:^    .*\n)+")
_PROGRAM = re.compile(
    r"(\./[\w-]+|\.venv/bin/[\w-]+|reprise|python3?|pytest|pipx?|uv|git|cd|cp|head|export|sudo"
    r"|apt-get|micromamba|curl|ssh|docker|docker-compose|vault|gdb|py-spy)( (?!=)|$)"
)
_IN_PROSE = re.compile(r"(\./)?reprise |\S*python3? benchmarks/|\w+ .*'reprise-harness")
_BENCHMARK = re.compile(r"\S*python3? (benchmarks/\w+\.py)")
_RUNNABLE = ("./reprise", "reprise", "cp", "pytest", ".venv/bin/pytest", "tarantool")
_PATH = re.compile(r"""(?<![^\s=,'"])(?:\.?/[\w./-]+|[\w./-]+\.(?:py|toml|edn|txt|jsonl?|lua))""")
_NOT_HERE = re.compile(r"://|@|\bssh\b|\d+\.\d+\.\d+\.\d+|(?<![\w=-])(?!RUN\b)[A-Z_]{3,}(?![\w=-])")
"""An address, another host, or a placeholder."""


class Command(NamedTuple):
    """A command without its comment, the output below it, and whether its line has `MARK`."""

    text: str
    shown: list[str]
    is_marked: bool


def files_of(page: Path) -> dict[str, str]:
    """Name and content of each block that names a file."""
    blocks = _BLOCK.findall(page.read_text(encoding="utf-8"))
    return {name: text for _, name, text in blocks if re.fullmatch(r"[\w./-]+", name)}


def examples_of(page: Path) -> Iterator[list[Command]]:
    """The commands of each block, and each command in the prose by itself."""
    text = page.read_text(encoding="utf-8")
    prose = _BLOCK.sub("", text)
    blocks = [
        block for kind, _, block in _BLOCK.findall(text) if kind in ("", "console", "sh", "bash")
    ]
    for block in (*blocks, *_INDENTED.findall(prose)):
        if commands := _commands_of(block):
            yield commands
    for line in prose.splitlines():
        for span in re.findall(r"`([^`]+)`", line):
            if _IN_PROSE.match(span) and not _is_only_a_name(span):
                yield [Command(span, [], MARK in line)]


def _commands_of(block: str) -> list[Command]:
    has_prompts = bool(re.search(r"(?m)^ *\$ ", block))
    commands: list[Command] = []
    for line in re.sub(r"\s*\\\n\s*", " ", block).splitlines():
        typed = line.strip().removeprefix("$ ")
        if line.strip().startswith("$ ") or (not has_prompts and _PROGRAM.match(typed)):
            parts = re.split(r" {2,}| #", typed)[0].split(" && ")
            commands += [Command(part, [], MARK in line) for part in parts]
        elif has_prompts and commands:
            commands[-1].shown.append(line)
    return commands


def _is_only_a_name(span: str) -> bool:
    """Whether prose speaks of a command or its option, as in ``reprise explore --run``."""
    program, name, *more = span.split()
    if not program.endswith("reprise") or name not in COMMANDS:
        return False
    arguments = more[1:] if name in ("new", "bugs", "keys", "repair") else more
    return all(word.startswith("-") for word in arguments)


def exit_code_shown(lines: list[str]) -> int:
    """The exit code that belongs to the output which a page shows."""
    codes = {"INVALID": 1, "UNKNOWN": 2, "reprise:": 254}
    return codes.get(lines[0].partition(" ")[0], 0) if lines else 0


def exit_code_of(page: Path, command: Command) -> int:
    """The one exit code with which a command may end."""
    if any(re.search(pattern, f"{page.stem}: {command.text}") for pattern in FAILING):
        return 1
    return exit_code_shown(command.shown)


def runner_of(page: Path, command: Command) -> str:
    """The file that runs a command, `MARK`, or ``""``."""
    if command.is_marked:
        return MARK
    if page.name == "work-on-the-cluster.md":
        return "tests/real/test_cluster_guide.py"
    if page.name == "test-your-database.md":
        return "tests/real/test_tutorial.py"
    if benchmark := _BENCHMARK.match(command.text):
        return benchmark[1]
    for pattern, test in RUN_BY.items():
        if re.search(pattern, command.text):
            return test
    words = shlex.split(command.text)
    is_plain = words[0] in _RUNNABLE and not {"|", ">", "<"} & {*words}
    if is_plain and not _NOT_HERE.search(command.text) and not _missing_files(page, command):
        return PROOF
    return ""


def _missing_files(page: Path, command: Command) -> set[str]:
    """The files that a command names, and that neither the proof nor its page makes."""
    made = {*PROJECT, *files_of(page), "reprise"}
    for one in (command for example in examples_of(page) for command in example):
        words = shlex.split(one.text)
        if words[0] == "cp":
            made.add(Path(words[1]).name if words[2] == "." else words[2])
        elif words[1:2] == ["new"]:
            made |= {f"{words[-1]}.py", f"{words[-1]}.toml"}
        elif "--out" in words:
            made.add(words[words.index("--out") + 1])
    return {
        path
        for named in _PATH.findall(command.text)
        if (path := named.removeprefix("./")) not in made
        and not path.startswith(("RUN/", "store/latest/"))
        and not (path.startswith(("examples/", "benchmarks/")) and (ROOT / path).exists())
    }
