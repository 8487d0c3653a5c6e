"""Whether a reader finds a bug from the first screen of its report and its story.

    python benchmarks/report_readers.py prepare FOLDER [--reprise OTHER/reprise --aimed]
    python benchmarks/report_readers.py score ANSWERS.json

`prepare` searches 17 programs. For each it leaves the source in ``case-NN/source``, and a picture
of the first screen and the text up to the end of the first finding in ``case-NN/report``. The same
command goes on after an interrupt. A reader gets the cases of one of `READERS`, because two
versions of a program would give their bugs away.

The answers are like ``{"case-01": {"service": "worker", "function": "bill"}}``. Both must be right.
"""

import argparse
import html
import json
import re
import shutil
import subprocess
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import NamedTuple

from applications import BUG_BUDGET_S, ROOT
from everyday_defects import PROGRAMS
from plain_programs import backup_store, everyday, example


class Case(NamedTuple):
    """How to write a program, and where its bug is."""

    write: Callable[[Path], None]
    service: str
    function: str
    aimed: Path | None = None


def _of_example(application: str, bug: str) -> Case:
    place = ("relay", "relay") if application == "outbox" else ("worker", "bill")
    return Case(partial(example, application, bug), *place)


def _of_defect(name: str, service: str = "worker", function: str = "work") -> Case:
    aimed = PROGRAMS / "known" / "aimed" / f"{name}.toml"
    return Case(partial(everyday, name), service, function, aimed if aimed.exists() else None)


def _of_store(bug: str, function: str) -> Case:
    return Case(partial(backup_store, bug), "server", function)


# Of the store, these are the four scored bugs that every search of primary_backup.py finds.
READERS = [
    [
        _of_example("rq_on_redis", "not-idempotent"),
        _of_example("outbox", "early-ack"),
        _of_defect("half_open"),
        _of_store("no-sync-after-clean-stop", "flush_log"),
    ],
    [
        _of_example("rq_on_redis", "early-ack"),
        _of_example("outbox", "claimed-for-ever"),
        _of_defect("stale_lease"),
        _of_store("primary-reads-without-lease", "has_lease"),
    ],
    [
        _of_example("rq_on_redis", "claimed-for-ever"),
        _of_example("outbox", "not-idempotent"),
        _of_defect("offset_at_sigterm"),
        _of_defect("listens_no_more"),
        _of_store("transfer-is-not-saved", "install"),
    ],
    [
        _of_defect("commit_retried", "web", "submit"),
        _of_defect("child_killed"),
        _of_defect("outbox_order", "relay", "relay"),
        _of_store("newest-timestamp-wins", "execute"),
    ],
]
CASES = {
    f"case-{reader}{number}": case
    for reader, cases in enumerate(READERS, 1)
    for number, case in enumerate(cases, 1)
}


def failing_report(case: Case, folder: Path, options: argparse.Namespace) -> Path | None:
    """Search the program, and return the page of its first invalid run."""
    source, store = folder / "source", folder / "store"
    words = ["search", *source.glob("prompt.py"), "--system=./system.py", "--jobs=1"]
    words += [f"--budget={BUG_BUDGET_S}s", f"--world={options.world}", f"--seed={options.seed}"]
    scenario = source / "scenario.toml"
    if options.aimed and case.aimed:
        scenario.write_text(re.sub(r"(?m)^#.*\n", "", case.aimed.read_text()))
        words = ["run", f"--scenario={scenario}"]
    with (folder / "output.txt").open("w") as output:
        command = [options.reprise.resolve(), *words, f"--store={store}"]
        subprocess.run(command, cwd=source, stdout=output, stderr=output, check=False)
    scenario.unlink(missing_ok=True)
    for results in sorted(store.rglob("results.json")):
        page = results.with_name("report.html")
        if page.exists() and json.loads(results.read_text())["valid"] is False:
            return page
    return None


def excerpt(page: Path, folder: Path) -> None:
    """Write what a reader gets of a report into `folder`."""
    browser = ["chromium", "--headless", "--no-sandbox", "--window-size=1280,900"]
    picture = f"--screenshot={folder / 'first-screen.png'}"
    subprocess.run([*browser, picture, page.as_uri()], capture_output=True, check=True)
    top = page.read_text().partition("</article>")[0]
    top = " ".join(re.sub(r"(?s)<(script|style|svg)\b.*?</\1>", "", top).split())
    lines = re.sub(r"<.*?>", " ", re.sub(r"</(li|tr|p|h\d|div|summary)>", "\n", top))
    (folder / "story.txt").write_text(html.unescape(re.sub(" +", " ", lines)))


def prepare(options: argparse.Namespace) -> None:
    """Make the cases that the folder lacks."""
    for name, case in CASES.items():
        folder = options.path.resolve() / name
        if (folder / "report").exists() or (options.only and name not in options.only):
            continue
        shutil.rmtree(folder, ignore_errors=True)
        case.write(folder / "source")
        page = failing_report(case, folder, options)
        (folder / "report").mkdir()
        if page:
            excerpt(page, folder / "report")
        print(name, page or f"has no failure; see {folder / 'output.txt'}", flush=True)


def score(options: argparse.Namespace) -> None:
    """Print the misses and the score. A case without an answer is a miss."""
    answers = json.loads(options.path.read_text())
    right = 0
    for name, case in CASES.items():
        answer = answers.get(name, {})
        if (answer.get("service"), answer.get("function")) == (case.service, case.function):
            right += 1
        else:
            print(f"{name}: {answer or 'no answer'}, but it is {case.function} of {case.service}")
    print(f"{right} of {len(CASES)}")


def main() -> None:
    """Do one of the two steps."""
    steps = {"prepare": prepare, "score": score}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("step", choices=steps)
    parser.add_argument("path", type=Path)
    parser.add_argument("--reprise", type=Path, default=ROOT / "reprise")
    parser.add_argument("--aimed", action="store_true", help="run a defect's scenario, if any")
    parser.add_argument("--world", choices=("local", "sim"), default="sim")
    parser.add_argument("--seed", type=int, default=690_000)
    parser.add_argument("--only", nargs="+", choices=CASES)
    options = parser.parse_args()
    steps[options.step](options)


if __name__ == "__main__":
    main()
