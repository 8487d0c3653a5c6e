"""A mistake in a plan, a system or a scenario is told with file, line and remedy."""

import pytest

from commands.cli import main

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
        ("scenario", '"power"', "“power”", 4, "left double quotation mark"),
        ("scenario", '"power"', "power", 4, "write text in quotes"),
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
    assert f": line {line}:" in message.replace(",", ":")
    assert words in message
