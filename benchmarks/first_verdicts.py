"""The first verdict on released programs that had no part in the making of Reprise's rules.

    python benchmarks/first_verdicts.py [NAME ...] [--seed 861000] [--out FOLDER]

Each program in the folder first_verdicts gets an environment with a wheel of this checkout, and
one search of five minutes with the defaults. Its output is printed and kept. Only a reader can say
whether a verdict is true; the README in that folder has the rule.

Install the Debian packages in each packages.txt first. Those in a conda.txt need micromamba. Some
programs run as another user, so everybody must be able to read the output folder.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PROGRAMS = ROOT / "benchmarks" / "first_verdicts"
BUDGET = "5m"


def build(out: Path) -> Path:
    """Return a new wheel of this checkout."""
    shutil.rmtree(out / "wheel", ignore_errors=True)
    pip = [sys.executable, "-m", "pip", "wheel", "--quiet", "--no-deps"]
    subprocess.run([*pip, f"--wheel-dir={out / 'wheel'}", ROOT], check=True)
    return next((out / "wheel").iterdir())


def install(program: Path, wheel: Path, out: Path) -> list[Path]:
    """Install what `program` needs, and Reprise beside it. Return the folders of their commands."""
    own, conda = out / program.name, out / f"{program.name}-conda"
    pip = [own / "bin" / "pip", "install", "--quiet"]
    if not own.exists():
        subprocess.run([sys.executable, "-m", "venv", own], check=True)
    requirements = [f"--requirement={file}" for file in program.glob("requirements.txt")]
    subprocess.run([*pip, "--force-reinstall", "--no-deps", wheel], check=True)
    subprocess.run([*pip, f"{wheel}[systems]", *requirements], check=True)
    if (listed := program / "conda.txt").exists() and not conda.exists():
        create = ["micromamba", "create", "--yes", "--quiet", "-p", conda, "-c", "conda-forge"]
        subprocess.run([*create, *listed.read_text().split()], check=True)
    return [own / "bin", conda / "bin"]


def main() -> None:
    """Search each chosen program once."""
    names = sorted(file.parent.name for file in PROGRAMS.glob("*/system.py"))
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(names))
    parser.add_argument("--seed", type=int, default=861000)
    parser.add_argument("--out", type=Path, default=Path(tempfile.gettempdir(), "first-verdicts"))
    options = parser.parse_args()
    if unknown := {*options.names} - {*names}:
        parser.error(f"no such program: {', '.join(sorted(unknown))}")
    out = options.out.resolve()
    wheel = build(out)
    for name in options.names or names:
        folders = install(PROGRAMS / name, wheel, out)
        project = shutil.copytree(PROGRAMS / name, out / "projects" / name, dirs_exist_ok=True)
        search = [folders[0] / "reprise", "search", "--system=./system.py"]
        search += [f"--budget={BUDGET}", f"--seed={options.seed}"]
        path = os.pathsep.join([*map(str, folders), os.environ["PATH"]])
        with (output := out / f"{name}-{options.seed}.txt").open("w") as file:
            variables = os.environ | {"PATH": path}
            done = subprocess.run(
                search, cwd=project, env=variables, stdout=file, stderr=file, check=False
            )
        print(f"{output.read_text()}{name}: exit code {done.returncode}\n", flush=True)


if __name__ == "__main__":
    main()
