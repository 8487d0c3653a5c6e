"""Whether a stranger understands a failure from the terminal and the first screen of its page.

    python benchmarks/first_screens.py FOLDER --etcd DIR [--only CASE]

It makes five failures of other benchmarks, and writes ``FOLDER/case-N/terminal.txt`` and
``page.png``. DIR has the program of etcd 3.4.7. Each reader gets the two files of one case, and
says what broke, at which node, after which fault, and what to type next. An answer is right if all
four agree with the stored run. reader_answers/first_screens.json has the answers.
"""

import argparse
import os
import shutil
import subprocess
import sys
from pathlib import Path

from PIL import Image

ROOT = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(ROOT), str(ROOT / "tests" / "support")]

from browser import Browser  # noqa: E402 - needs the path

from benchmarks.raft_defects import DEFECTS, search_words, subject  # noqa: E402 - needs the path

OF_RAFT_STORE = ("newer_snapshot_refused", "restored_at_zero", "heartbeat_beyond_log")
CASES = (*OF_RAFT_STORE, "etcd", "split")
SCREEN = {"width": 1280, "height": 720}


def searched(folder: Path, words: list[object], path: str) -> tuple[str, Path]:
    """Return what a search prints, and its page."""
    command = [ROOT / "reprise", "search", *words, "--seed", 1150000, "--budget", "5m", "--quiet"]
    done = subprocess.run(
        [*map(str, command)],
        cwd=folder,
        env=os.environ | {"PATH": path},
        stdout=subprocess.PIPE,
        text=True,
        check=False,
    )
    if done.returncode != 1:
        sys.exit(f"the search has found nothing:\n{done.stdout}")
    return done.stdout, folder / done.stdout.split()[-1]


def red_night(folder: Path, mistake: str) -> tuple[str, Path]:
    """Return what the night after a mistake of guilty_change.py prints, and its page."""
    script = ROOT / "benchmarks" / "guilty_change.py"
    subprocess.run([sys.executable, script, folder, "--only", mistake], check=True)
    nights = (folder / f"{mistake}.txt").read_text().split("night, started")
    summary, _, rest = nights[-2].partition("  index: ")
    index = rest.partition("\n")[0]
    return f"night, started{summary}  index: {index}\n", folder / index


def prepare(case: str, folder: Path, work: Path, etcd: Path) -> None:
    """Make the failure in `work`, and write what its reader gets into `folder`."""
    for directory in (folder, work):
        directory.mkdir(parents=True, exist_ok=True)
    if case in OF_RAFT_STORE:
        text, page = searched(work, search_words(subject(DEFECTS[case]), case), os.environ["PATH"])
    elif case == "etcd":
        text, page = searched(work, ["append", "--system", case], f"{etcd}:{os.environ['PATH']}")
    else:
        text, page = red_night(work, case)
    (folder / "terminal.txt").write_text(text)
    with Browser(shutil.which("chromium") or sys.exit("install chromium")) as browser:
        browser.page(page, **SCREEN).screenshot(folder / "page.png")
    with Image.open(folder / "page.png") as whole:
        whole.crop((0, 0, *SCREEN.values())).save(folder / "page.png")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    parser.add_argument("--etcd", type=Path, required=True)
    parser.add_argument("--only", choices=CASES)
    given = parser.parse_args()
    top = given.folder.absolute()
    for number, name in enumerate(CASES, 1):
        if given.only in (None, name):
            prepare(name, top / f"case-{number}", top / "runs" / name, given.etcd.absolute())
