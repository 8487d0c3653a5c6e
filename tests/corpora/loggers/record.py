"""Record ``lines.json``: what real loggers make of the Raft events in ``story.jsonl``.

    python tests/corpora/loggers/record.py

It needs cargo and go on the PATH, and installs the latest releases of the loggers into a temporary
folder. A store hands an event to its logger in one of three *ways*: as its ``fields``, as a
``message`` that is JSON, or as a ``dict`` of Python. One line of the story only names a role.
"""

import json
import shutil
import subprocess
import sys
import tempfile
import tomllib
from itertools import product
from pathlib import Path

HERE = Path(__file__).parent
TRACING = ("text", "colours", "compact", "compact-colours", "pretty", "json", "json-flat")
SLOG = ("default", "text", "json")
STRUCTLOG = ("console", "colours", "pairs", "logfmt", "json")
WAYS = ("fields", "message")


def output_of(folder, *command):
    return subprocess.run(command, cwd=folder, check=True, stdout=subprocess.PIPE, text=True).stdout


def of_tracing(folder):
    """Return the releases, and the output of each form and way. So do the next two."""
    output_of(folder / "tracing", "cargo", "build", "--quiet", "--target-dir", "target")
    locked = tomllib.loads((folder / "tracing/Cargo.lock").read_text())["package"]
    crates = [each for each in locked if each["name"] in ("tracing", "tracing-subscriber")]
    program = folder / "tracing/target/debug/tracing-story"
    return [f"{each['name']} {each['version']}" for each in crates], {
        f"tracing-{form}{spans} {way}": output_of(folder, program, form + spans, way)
        for form, spans, way in product(TRACING, ("", "-spans"), WAYS)
    }


def of_slog(folder):
    output_of(folder, "go", "build", "-o", "slog-story", "slog/main.go")
    return [output_of(folder, "go", "env", "GOVERSION").strip()], {
        f"slog-{form}{groups} {way}": output_of(folder, "./slog-story", form + groups, way)
        for form, groups, way in product(SLOG, ("", "-groups"), WAYS)
    }


def of_python(folder):
    output_of(folder, sys.executable, "-m", "venv", "venv")
    output_of(folder, "venv/bin/pip", "install", "--quiet", "structlog", "python-json-logger")
    forms = [
        # The text formats of logging leave out fields.
        *product(("logging-basic", "logging-text"), ("message", "dict")),
        *product(("logging-json", *(f"structlog-{form}" for form in STRUCTLOG)), (*WAYS, "dict")),
    ]
    return output_of(folder, "venv/bin/pip", "freeze").replace("==", " ").splitlines(), {
        f"{form} {way}": output_of(folder, "venv/bin/python", "python_story.py", form, way)
        for form, way in forms
    }


def record():
    releases, outputs = [], {}
    with tempfile.TemporaryDirectory() as temporary:
        folder = shutil.copytree(HERE, Path(temporary, "loggers"))
        for of_logger in (of_tracing, of_slog, of_python):
            own_releases, own_outputs = of_logger(folder)
            releases += own_releases
            outputs |= {name: text.splitlines() for name, text in own_outputs.items()}
    text = json.dumps({"releases": releases, "outputs": outputs}, indent=1)
    (HERE / "lines.json").write_text(f"{text}\n")


if __name__ == "__main__":
    record()
