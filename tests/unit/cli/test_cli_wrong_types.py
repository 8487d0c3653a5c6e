"""A value of a wrong type in a scenario or a nightly plan is refused in one line, at any depth."""

from __future__ import annotations

import copy

import pytest

from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit
from reprise.harness.toml_writer import dumps

AFTER = {"kind": "event", "event": "role", "role": "leader", "after": {"event": "restarted"}}
REGISTER = {"f": "register", "value": {"dek_id": 1, "writer": "n1", "epoch": 1}, "delay_s": 0.5}
SETTINGS = {
    "name": "a",
    "system": "reprise",
    "nodes": 3,
    "rate": 1.5,
    "nemesis": ["kill"],
    "stimuli": {"kills": 1},
    "options": {"mvcc": False, "operations": [REGISTER]},
}
FAULT = {"f": "pause", "targets": ["n1"], "value": {"duration_ns": 1}, "when": AFTER}
STEP = {"f": "transfer", "at_s": 0.5, "value": {"from": "a0", "to": "a1", "amount": 1}}
ENTRY = {"name": "a", "budget": "1m", "run": "registry", "worlds": ["sim"], "scenario": SETTINGS}
FILES = {
    "settings": ("run --scenario", {"workload": "registry", "world": "sim", **SETTINGS}),
    "faults": ("run --scenario", {"workload": "register", "faults": [FAULT]}),
    "steps": ("run --scenario", {"workload": "bank", "options": {"exact_operations": [STEP]}}),
    "plan": ("nightly", {"name": "n", "shrink": "1m", "entries": [ENTRY]}),
}
WRONG = (7, 1.5, True, "x", [[7]], {"x": {"y": []}})


def changed(document):
    """Yield `document` with each value in turn replaced by one of each other type."""
    for key in document if isinstance(document, dict) else range(len(document)):
        value = document[key]
        others = [wrong for wrong in WRONG if type(wrong) is not type(value)]
        others = others[1:] if type(value) is float else others
        for other in [*others, *(changed(value) if isinstance(value, dict | list) else ())]:
            wrong = copy.copy(document)
            wrong[key] = other
            yield wrong


@pytest.mark.slow
@pytest.mark.parametrize("name", FILES)
def test_every_value_of_a_wrong_type_is_refused(name, tmp_path, capsys):
    """Nothing runs, and the exit code says that the user is at fault."""
    words, document = FILES[name]
    path = tmp_path / "file.toml"
    for wrong in changed(document):
        path.write_text(dumps(wrong))

        code = main([*words.split(), str(path), "--store", str(tmp_path / "store")])

        message = capsys.readouterr().err
        assert (code, message.count("\n")) == (Exit.MISTAKE, 1), (wrong, message)


@pytest.mark.parametrize("key", ['"a - at b"', '"a\\nb"', '""'])
def test_an_odd_key_is_unknown_like_any_other(key, tmp_path, capsys):
    """Its letters are not taken for a part of the message."""
    (tmp_path / "file.toml").write_text(f"workload = 'register'\n{key} = 1")

    assert main(["run", "--scenario", str(tmp_path / "file.toml")]) == Exit.MISTAKE
    assert "there is no such key" in capsys.readouterr().err
