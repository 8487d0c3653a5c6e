"""Make the pictures of the manual. It needs Chromium, and for the night also git and cc.

    python benchmarks/report_picture.py [crash | story | report | night | window | latency]

docs/crash.png has the bug of etcd 3.4.7, which must come first in the PATH.
docs/story.png has the story of an order that an example shop loses; it needs Redis.
docs/report.png has the verdict and timeline of docs/reference-cluster.md. docs/night.png has the
rows of the bugs after four short nights of a small server, whose planted bugs come and go. What the
nights find depends on their seeds and on the load of the machine, so look at the result.
docs/window.png has the picture on the main job's page, and docs/latency.png the plot in
docs/results.md.
"""

from __future__ import annotations

import argparse
import re
import shutil
import subprocess
import sys
import tempfile
from contextlib import chdir
from pathlib import Path

from application_bugs import BUGS, copy_with
from PIL import Image

ROOT = Path(__file__).parents[1]
sys.path[:0] = [str(ROOT), str(ROOT / "tests" / "support")]

from browser import Browser  # noqa: E402

from reprise.commands.cli import main  # noqa: E402

WIDTH = 1200
NIGHT_WIDTH = 1000
EDGES = """[
    document.getElementById('word').closest('section').firstElementChild,
    document.querySelector('canvas[aria-label="Faults"]').closest('section'),
    document.querySelector('canvas[aria-label="Replicas"]'),
].map(one => one.getBoundingClientRect()).map(box => [box.top, box.bottom].map(Math.round))"""


PROGRAM = ("tally.c", "tally.py", "cut_log.py")
PLAN = """
name = "tally"
build = "mkdir -p build && cc -O1 -o build/tally tally.c"
accept = "known.txt"
shrink = "15s"

[[entries]]
name = "counter under all faults"
search = "counter"
worlds = ["sim"]
budget = "{budget}"
scenario = {{ system = "./tally.py" }}
"""
ACCEPTED = "errors: no-unexpected-failure (cannot start: torn record at byte N of the log)"
COMMITS = {
    "Add a log": ["TORN"],
    "Answer sooner": ["TORN", "NOSYNC"],
    "Tidy up": ["TORN", "NOSYNC"],
    "Sync before answering, and simplify the recovery": ["TORN", "TWICE"],
}
"""The subject of each night's commit -> the bugs of tally.c that it has."""


def open_browser() -> Browser:
    """Start Chromium."""
    return Browser(shutil.which("chromium") or sys.exit("install chromium"))


def save(picture: Image.Image, name: str) -> None:
    """Save a picture in docs. Few colours keep the file small."""
    few_colours = picture.quantize(256, Image.Quantize.MAXCOVERAGE, kmeans=5)
    few_colours.save(ROOT / "docs" / name, optimize=True)


def run_nights(folder: Path) -> Path:
    """Make each commit in `folder` and run a night of it. Return the page of the last night."""
    for name in PROGRAM:
        shutil.copy(ROOT / "tests" / "support" / "programs" / name, folder)
    (folder / "known.txt").write_text(f"{ACCEPTED}  # the operator cuts the log\n")
    git = ["git", "-c", "user.name=team", "-c", "user.email=team@localhost"]
    reprise = [sys.executable, "-P", str(ROOT / "commands" / "cli" / "__main__.py")]
    for subject, bugs in COMMITS.items():
        budget = "2m" if "TWICE" in bugs else "20s"  # few seeds show that bug
        (folder / "night.toml").write_text(PLAN.format(budget=budget))
        lines = [f"/* {subject} */\n", *(f"#define {bug}\n" for bug in bugs)]
        (folder / "bugs.h").write_text("".join(lines))
        for words in (["init"], ["add", "bugs.h", *PROGRAM], ["commit", "-m", subject]):
            subprocess.run([*git, *words], cwd=folder, check=True, capture_output=True)
        night = subprocess.run(
            [*reprise, "nightly", "night.toml", "--quiet"], cwd=folder, check=False
        )
        if night.returncode not in (0, 1):
            sys.exit(f"the night of {subject!r} ended with exit code {night.returncode}")
    return max(folder.glob("store/nights/*/*/index.html"))


def as_in_a_checkout(page: Path, store: Path) -> Path:
    """Take the folders of this machine out of the commands of `page`."""
    text = page.read_text(encoding="utf-8").replace(f"{store}/", "")
    page.write_text(re.sub(r"<code>/\S+/reprise ", "<code>./reprise ", text), encoding="utf-8")
    return page


def picture_of_night(folder: Path) -> None:
    """Run the nights in `folder`, and save the top of the last one's page."""
    index = as_in_a_checkout(run_nights(folder), folder / "store")
    with open_browser() as browser:
        browser.page(index, width=NIGHT_WIDTH).screenshot(folder / "page.png", ".verdict.night")
    save(Image.open(folder / "page.png").convert("RGB"), "night.png")


def picture_of_report(folder: Path) -> None:
    """Run the example of docs/reference-cluster.md in `folder`, and save parts of its page."""
    main(["run", "registry", "--compat", "original", "--seed", "1", "--store", str(folder)])
    report = as_in_a_checkout(folder / "latest" / "report.html", folder)
    with open_browser() as browser:
        page = browser.page(report, width=WIDTH)
        page.settle()
        verdict, run, replicas = page.evaluate(EDGES)
        page.screenshot(folder / "page.png")
    whole = Image.open(folder / "page.png").convert("RGB")
    head = whole.crop((0, verdict[0] - 8, WIDTH, verdict[1]))
    picture = whole.crop((0, run[0] - 16 - head.height, WIDTH, replicas[1] + 8))
    picture.paste(head)
    save(picture, "report.png")


def picture_of_story(folder: Path) -> None:
    """Search the shop that acknowledges too early, and save its page down to the first finding."""
    system = copy_with("rq_on_redis", BUGS["rq_on_redis"]["early-ack"], folder / "shop")
    where = [f"--system={system}", "--world=sim"]
    with chdir(folder):  # the page names any other store than the default one
        main(["search", *where, "--seed=570000", "--jobs=1", "--budget=5m"])
    save_first_finding(folder, "story.png")


def picture_of_crash(folder: Path) -> None:
    """Search etcd, and save the page of the crash state that fails."""
    with chdir(folder):
        main(["search", "append", "--system=etcd", "--budget=3m"])
    save_first_finding(folder, "crash.png")


def save_first_finding(folder: Path, name: str) -> None:
    """Save the page of the newest run in `folder`, down to the end of its first story."""
    report = as_in_a_checkout(folder / "store" / "latest" / "report.html", folder / "store")
    with open_browser() as browser:
        page = browser.page(report, width=WIDTH)
        bottom = page.evaluate("document.querySelector('.lines').getBoundingClientRect().bottom")
        page.screenshot(folder / "page.png")
    whole = Image.open(folder / "page.png").convert("RGB")
    save(whole.crop((0, 0, WIDTH, round(bottom) + 8)), name)


def picture_of_window(folder: Path) -> None:
    """Run the main job in `folder`, and save the picture of its crashes."""
    main(["run", "--store", str(folder)])
    with open_browser() as browser:
        page = browser.page(folder / "latest" / "summary.html", width=WIDTH)
        page.screenshot(folder / "page.png", "#replay-window .scroll")
    save(Image.open(folder / "page.png").convert("RGB"), "window.png")


def picture_of_latency(folder: Path) -> None:
    """Run the example of a plot in docs/results.md on a run with kills and partitions."""
    blocks = re.findall(r"(?s)```python\n(.*?)```", (ROOT / "docs" / "results.md").read_text())
    example = [block for block in blocks if "reprise.load(" in block or "latency.png" in block]
    with chdir(folder):
        main(["run", "register", "--seed=1", "--time-limit=15", "--nemesis=kill,partition"])
        subprocess.run([sys.executable, "-c", "".join(example)], check=True)
    save(Image.open(folder / "latency.png").convert("RGB"), "latency.png")


if __name__ == "__main__":
    pictures = {
        "crash": picture_of_crash,
        "story": picture_of_story,
        "report": picture_of_report,
        "night": picture_of_night,
        "window": picture_of_window,
        "latency": picture_of_latency,
    }
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("only", nargs="?", choices=pictures, help="make only this picture")
    only = parser.parse_args().only
    for make in [pictures[only]] if only else pictures.values():
        with tempfile.TemporaryDirectory() as temporary:
            make(Path(temporary))
