"""How many lines of the source the gate runs, in its own processes and in those that it starts.

    python benchmarks/gate_coverage.py [--checkout FOLDER] [--folder FOLDER] [PYTEST_ARGUMENT...]

The ``.venv`` of the checkout needs ``pip install coverage``, and Python 3.12 or newer: its
``sys.monitoring`` reports each line only once, so nodes keep to their timeouts. Lines are missed in
a process that is killed, or that gets no environment. The data stays in --folder, with the test
that has started each process.
"""

import argparse
import os
import subprocess
import tempfile
from pathlib import Path

SOURCE = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")
SETTINGS = """
[run]
core = sysmon
parallel = true
patch = _exit
context = ${{PYTEST_CURRENT_TEST-}}
disable_warnings = no-data-collected
data_file = {folder}/data/lines
include = {source}

[report]
format = total
precision = 1
"""


def measure(checkout: Path, folder: Path, pytest_arguments: list[str]) -> None:
    """Run the gate of `checkout`, and print its coverage."""
    settings = folder / "coverage.ini"
    source = ",".join(f"{checkout}/{package}/*" for package in SOURCE)
    (folder / "data").mkdir(parents=True, exist_ok=True)
    settings.write_text(SETTINGS.format(folder=folder, source=source))
    environment = {**os.environ, "COVERAGE_PROCESS_START": str(settings)}
    subprocess.run([checkout / "reprise", "test", *pytest_arguments], env=environment, check=False)

    coverage = checkout / ".venv/bin/coverage"
    # They are named, or files that no test has loaded would not count.
    files = [file for package in SOURCE for file in (checkout / package).rglob("*.py")]
    subprocess.run([coverage, "combine", "--quiet", f"--rcfile={settings}"], check=True)
    print("per cent of the lines:", end=" ", flush=True)
    subprocess.run([coverage, "report", f"--rcfile={settings}", *files], check=True)


def main() -> None:
    """Read the options."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0], allow_abbrev=False)
    parser.add_argument("--checkout", type=Path, default=Path(__file__).parents[1])
    parser.add_argument("--folder", type=Path)
    options, pytest_arguments = parser.parse_known_args()
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(options.folder or temporary).resolve()
        measure(options.checkout.resolve(), folder, pytest_arguments)


if __name__ == "__main__":
    main()
