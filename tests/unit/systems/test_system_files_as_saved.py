"""Files of systems as people save them, their placeholders, and values of a wrong type."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from reprise.cluster.systems.described import Description
from reprise.cluster.systems.system import Node
from reprise.cluster.worlds.system.programs import command_of
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.systems.validation import check_system
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario
from reprise.harness.toml_writer import dumps

TOML = '# café\n[system]\ncommand = ["db", "{port}"]\nprotocol = "redis"\nport = 7001\n'
PYTHON = """# café
from reprise.cluster.systems.system import System

class Db(System):
    def command(self, node):
        return ["db"]

    def client(self, node):
        return None

    port = 7001
"""


def loaded(path: Path, content: str | bytes) -> Any:
    """The system in a new file."""
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    return load_system(str(path))


def command(folder: Path, *words: str) -> list[str]:
    """The command of the second of three nodes."""
    place: dict[str, Any] = {"port": 7, "data": folder, "folder": folder, "runs": print}
    nodes = tuple(Node(f"n{n}", number=n, address=f"a{n}", **place) for n in (1, 2, 3))
    nodes[1].nodes = nodes
    text = dumps({"system": {"command": [*words], "protocol": "redis"}})
    return command_of(loaded(folder / "db.toml", text)(), nodes[1])


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "cp1252"])
@pytest.mark.parametrize(
    ("name", "text"),
    [("my db.TOML", TOML), ("db.toml.txt", TOML), ("DB.PY", PYTHON), ("db", PYTHON)],
    ids=["toml", "txt", "py", "bare"],
)
def test_a_system_is_read_whatever_its_name_and_encoding(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, text: str, encoding: str
) -> None:
    """Also with the line ends of Windows, and by its bare name."""
    monkeypatch.chdir(tmp_path)

    assert loaded(Path(name), text.replace("\n", "\r\n").encode(encoding)).port == 7001


@pytest.mark.parametrize(
    ("word", "filled"),
    [
        ("{number} {n1} {peers}", "2 a1 a1:7,a3:7"),
        ("{nodes} {peers:2380}", "a1:7,a2:7,a3:7 a1:2380,a3:2380"),
        ("{nodes:{name}=http://{address}:9}", "n1=http://a1:9,n2=http://a2:9,n3=http://a3:9"),
        ("{peers:--join {address}| }", "--join a1 --join a3"),
        ('${port} {shard} {"port":{port}} {id:{number}}', '${port} {shard} {"port":7} {id:2}'),
    ],
)
def test_a_command_names_all_nodes_with_any_port(tmp_path: Path, word: str, filled: str) -> None:
    """Braces of the shell and of the program stay."""
    assert command(tmp_path, "db", word) == ["db", filled]


@pytest.mark.parametrize("word", ["{nmber}", "{PORT}", "{node:2380}", "{nodes:{adress}}"])
def test_a_mistyped_placeholder_is_refused(tmp_path: Path, word: str) -> None:
    """The message has the right one."""
    with pytest.raises(UserMistake, match="is no placeholder; did you mean"):
        command(tmp_path, "db", word)


def test_other_words_in_braces_and_missing_nodes_are_named(tmp_path: Path) -> None:
    """The first may be meant for the program, so they get a warning."""
    kind = loaded(tmp_path / "db.toml", TOML.replace("{port}", "{id} ${HOME} {n1} {n2}"))
    scenario = Scenario(workload="set", system=str(tmp_path / "db.toml"), world="local", nodes=1)

    assert kind.unknown_placeholders == ["id", "n1", "n2"]
    with pytest.raises(UserMistake, match="n2} is none of n1 to n1"):
        check_system(scenario)


@pytest.mark.parametrize("key", Description.__struct_fields__)
def test_a_value_of_a_wrong_type_is_refused_in_one_line(tmp_path: Path, key: str) -> None:
    """The line names the key, in TOML and in Python."""
    others = "".join(line for line in TOML.splitlines(True) if not line.startswith(f"{key} ="))
    files = [
        ("db.toml", f"{others}{key} = {value}") for value in ("-1", "[[1]]", "nan", "2026-01-02")
    ]
    if key not in ("protocol", "login", "redis_commands"):  # Python has no such attributes
        files += [("db.py", f"{PYTHON}    {key} = {value}") for value in ("-1", "[[1]]")]
    for name, text in files:
        place = f"{name}: line {len(text.splitlines())}" if name == "db.toml" else name
        with pytest.raises(UserMistake, match=rf"^\S+{place}: {key}: .* is not allowed; .*\Z"):
            loaded(tmp_path / name, text)


@pytest.mark.parametrize(
    ("name", "text", "message"),
    [
        ("db.toml", TOML + 'log_errors = ["("]', "is no regular expression"),
        ("db.toml", TOML + "timeout_s = 0", "seconds above 0"),
        ("db.toml", TOML + "faults = " + "[" * 2000 + "]" * 2000, "nested more than"),
        ("db.toml", 'workload = "set"\nsystem = "redis"', "give a scenario with --scenario"),
        ("db.py", PYTHON + '    log_errors = "FATAL"', "a list of regular expressions"),
    ],
    ids=["pattern", "timeout", "deep", "scenario", "text"],
)
def test_a_wrong_file_gets_a_line_that_says_what_to_write(
    tmp_path: Path, name: str, text: str, message: str
) -> None:
    """Nothing is started."""
    with pytest.raises(UserMistake, match=message):
        loaded(tmp_path / name, text)
