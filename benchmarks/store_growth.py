"""Does a store with ``keep = "30d"`` stop growing?

Two real nights are made, each with a search that passes and a run that fails for a known cause.
The entries and runs of the second are then copied under later dates. Each copy is closed as a night
is: its memory and pages are written, and ``keep`` deletes what is old.

The exit code is 1 if the last store is more than 1.5 times that of 36 nights, or a link is dead.
"""

import argparse
import re
import shutil
import subprocess
import sys
import tempfile
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

from reprise.commands.campaign.nightly.loading import build_and_load
from reprise.commands.campaign.nightly.own_files import own_files
from reprise.commands.campaign.nightly.pruning import prune
from reprise.commands.campaign.run.real_worlds import ignore
from reprise.harness.records.night_folder import START_FORMAT, NightFolder, nights_of
from reprise.harness.records.night_memory import save_memory
from reprise.harness.records.night_plan import NightPlan
from reprise.harness.store import Store
from reprise.reports.night_page import write_pages

FEW_NIGHTS = 36
REPRISE = [sys.executable, "-P", "-m", "reprise.commands.cli"]
PLAN = """
name = "year"
shrink = "0s"
bisect = "0s"
keep = "30d"

[[entries]]
name = "passes"
search = "set"
budget = "3s"

[[entries]]
name = "fails"
run = "registry"
budget = "30s"
scenario = { seed = 1, bug = "B-S1" }
"""


def copy_night(real: NightFolder, store: Path, began: datetime) -> NightFolder:
    """Copy what the entries of a night have stored into `store`, as if it `began` at that time."""
    night = NightFolder(store / "nights" / "year" / began.strftime(START_FORMAT))
    runs = own_files(real).runs
    names = {run: f"{Path(run).parent}/{began:%Y%m%d}T{run.rpartition('T')[2]}" for run in runs}
    for run, name in names.items():
        shutil.copytree(real.store / run, store / name, symlinks=True)
    for file in (real.plan, real.journal, *real.path.glob("steps/*/*")):
        text = file.read_text(encoding="utf-8").replace(str(real.store), str(store))
        for run, name in names.items():
            text = text.replace(run, name)
        copy = night.path / file.relative_to(real.path)
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_text(text, encoding="utf-8")
    return night


def close(plan: NightPlan, night: NightFolder, began: datetime) -> float:
    """End a night, and return the processor time of that."""
    began_s = time.process_time()
    save_memory(night.store, plan.name)
    write_pages(plan, night)
    prune(night, plan.keep_s, began.timestamp())
    return time.process_time() - began_s


def size_mb(store: Path) -> float:
    """Return the space on the disk. A file with several names counts once."""
    files = (path.lstat() for path in store.rglob("*"))
    return sum({file.st_ino: 512 * file.st_blocks for file in files}.values()) / 1e6


def dead_links(store: Path) -> list[Path]:
    """Return the links on the pages of the nights that lead nowhere."""
    links = [
        page.parent / link
        for page in store.glob("nights/*/*/index.html")
        for link in re.findall(r'href="([^"#:]+)["#]', page.read_text(encoding="utf-8"))
    ]
    return [link for link in links if not link.exists()]


def measure(folder: Path, nights: int) -> bool:
    """Print the figures after few and after all `nights`; return whether they are good."""
    file, store = folder / "plan.toml", folder / "store"
    file.write_text(PLAN, encoding="utf-8")
    plan, _ = build_and_load(file, PLAN, {}, ignore)
    for _ in range(2):
        command = [*REPRISE, "nightly", "plan.toml", "--quiet"]
        subprocess.run(command, cwd=folder, stdout=subprocess.DEVNULL, check=False)
    shutil.copytree(store, folder / "real", symlinks=True)
    real = nights_of(folder / "real", plan.name)[0]
    sizes_mb, dead = [], []
    for number in range(3, nights + 1):
        began = datetime.now(UTC) + timedelta(days=number - 2)
        cpu_s = close(plan, copy_night(real, store, began), began)
        if number in (FEW_NIGHTS, nights):
            sizes_mb.append(size_mb(store))
            dead += dead_links(store)
            print(
                f"{number:>4} nights: {sizes_mb[-1]:.1f} MB, {len(Store(store).runs())} runs, "
                f"{len(dead)} dead links; closing takes {cpu_s:.2f} s of processor time",
                flush=True,
            )
    print(f"store: {sizes_mb[-1] / sizes_mb[0]:.2f} times")
    return sizes_mb[-1] <= 1.5 * sizes_mb[0] and not dead


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--nights", type=int, default=365)
    with tempfile.TemporaryDirectory() as temporary:
        sys.exit(not measure(Path(temporary), parser.parse_args().nights))
