"""A mistake in a plan, a system or a scenario is told with file, line and remedy."""

import pytest
import yaml

from reprise.cluster.systems.compose import loading
from reprise.commands.cli import main
from reprise.commands.cli.system_lines import with_system_line

SCENARIO = """workload = "set"  # nodes = [
nodes = 3
[[faults]]
f = "power"
targets = ["n1"]
when = { kind = "at", time_s = 1.0 }
[[faults]]
f = "episode"
when = { kind = "at", time_s = 2.0 }
value.steps = [
  "partition leader",
]
[options]
interval_s = 1.5
"""
PLAN = """name = "night"
[[entries]]
name = '''
first'''
run = "set"
budget = "1m"
[[entries]]
name = "second"
search = "register"
budget = "2m"
[entries.scenario]
"nemesis" = ["kill"]
"""
SYSTEM = """[system]
command = ["true",
  "{port}"]
protocol = "redis"
faults = ["kill"]
[services.cache]
command = ["true"]
nodes = 1
"""
FILES = {
    "scenario": (SCENARIO, ["run", "--scenario"]),
    "plan": (PLAN, ["nightly"]),
    "system": (SYSTEM, ["run", "set", "--system"]),
}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "right", "wrong", "line", "words"),
    [
        ("scenario", "= 3", "=\xa03", 2, "U+00A0 (no-break space); delete it"),
        ("scenario", '"power"', '"power\u200b"', 4, "U+200B (zero width space)"),
        ("scenario", '"power"', "“power”", 4, "Invalid value"),
        ("scenario", '"power"', "power", 4, "Invalid value"),
        ("scenario", "n1", "n9", 5, "power: target 'n9' is unknown"),
        ("scenario", "2.0", '"2s"', 9, "allowed: a number"),
        ("scenario", "leader", "leeder", 11, "did you mean 'leader'"),
        ("scenario", '"partition leader",', "", 10, "the episode has no steps"),
        ("scenario", "interval_s", "interval", 14, "did you mean 'interval_s'"),
        ("scenario", "1.5", "true", 14, "allowed: a number"),
        ("plan", 'name = "second"', "", 7, "name: this key is missing and needed (text); add it"),
        ("plan", '"2m"', "2", 10, 'a duration such as "90s"'),
        ("plan", "register", "regster", 9, "did you mean 'register'"),
        ("plan", "kill", "kil", 12, "did you mean 'kill'"),
        ("system", "{port}", "{prot}", 3, "did you mean {port}"),
        ("system", "protocol", "protocl", 4, "did you mean 'protocol'"),
        ("system", "kill", "kil", 5, "did you mean 'kill'"),
        ("system", 'command = ["true"]', "", 6, "command: this key is missing"),
        ("system", "= 1", '= "1"', 8, "allowed: a whole number"),
    ],
)
def test_a_mistake_names_its_line(*, kind, right, wrong, line, words, tmp_path, capsys):
    """The line is that of the wrong value, or of the table that lacks a key."""
    text, command = FILES[kind]
    file = tmp_path / "mine.toml"
    file.write_text(text.replace(right, wrong), encoding="utf-8")

    assert main([*command, str(file), "--store", str(tmp_path / "store")]) == 254
    [message] = capsys.readouterr().err.splitlines()
    assert message.startswith(f"reprise: {file}")
    assert f" line {line}:" in message.replace(",", ":")
    assert words in message


PYTHON = """import reprise
class Cache(reprise.Service):
    port = 6379
    def command(self, node): return ["true"]
class Base(reprise.System):
    settle_s: float = 0.5
class App(Base):
    nodes, port = 1, 7000
    services = {"cache": Cache}
    draws = {}
    faults = ["kill"]
    def command(self, node):
        port = node.port
        return ["true"]
    def client(self, node): pass
"""
COMPOSE = """x-common: &common
  may_exit: true
services:
  db:
    image: box
    command: serve
    scale: 2
    x-reprise:
      <<: *common
      protocol: redis
      port: 6379
x-reprise:
  settle_s: 0.5
  faults: [kill]
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "right", "wrong", "line"),
    [
        ("app.py", "6379", "'x'", 3),
        ("app.py", "0.5", "-1", 6),
        ("app.py", "7000", "'x'", 8),
        ("app.py", ": Cache", ": int", 9),
        ("app.py", "{}", "{'sync': [1]}", 10),
        ("app.py", "kill", "kil", 11),
        ("app.yaml", "true", "3", 2),
        ("app.yaml", "port: 6379", "client: [a]", 8),
        ("app.yaml", "protocol", "protocl", 10),
        ("app.yaml", "redis", "rediss", 10),
        ("app.yaml", "6379", "x", 11),
        ("app.yaml", "0.5", "-1", 13),
        ("app.yaml", "kill", "kil", 14),
    ],
)
def test_a_mistake_in_python_or_in_a_compose_file_names_its_line(
    *, name, right, wrong, line, tmp_path, capsys, monkeypatch
):
    """The line is the one that sets the attribute or key, also in a base or behind an anchor."""
    text = (PYTHON if name == "app.py" else COMPOSE).replace(right, wrong)
    (file := tmp_path / name).write_text(text)
    monkeypatch.setattr(loading, "resolved", lambda _: yaml.safe_load(text))
    monkeypatch.setattr(loading, "images_of", lambda _: {"db": {"Id": "1"}})
    monkeypatch.setattr(
        "reprise.commands.campaign.project.systems.with_test_commands", lambda system: system
    )

    assert main(["run", "set", "--system", str(file), "--store", str(tmp_path / "store")]) == 254
    assert capsys.readouterr().err.startswith(f"reprise: {file}: line {line}: ")


def test_a_mistake_in_an_override_file_names_that_file(tmp_path):
    """Their lists are merged, so the wrong value tells the file. Other messages get no line."""
    (file := tmp_path / "compose.yaml").write_text(COMPOSE)
    (override := tmp_path / "compose.override.yaml").write_text("x-reprise: {faults: [paus]}")

    assert with_system_line(f"{file}: faults: 'paus'") == f"{override}: line 1: faults: 'paus'"
    assert with_system_line(f"{file}: faults: 'kill'") == f"{file}: line 14: faults: 'kill'"
    for other in (f"{file}: service db: volumes: no", "gone.py: port: no", "gone.yml: port: no"):
        assert with_system_line(other) == other
