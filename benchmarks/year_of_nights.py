"""How long ``serve`` takes with a year of nights: ``python benchmarks/year_of_nights.py``.

One real night is made. Its cause is repeated under 50 signatures, and the night under 365 dates,
each with one stored run for each cause. The exit code is 1 if a page takes more than a second.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
import time
from datetime import date, timedelta
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

NIGHTS, CAUSES = 365, 50
REPRISE = [sys.executable, "-P", "-m", "reprise.commands.cli"]
PLAN = """
name = "year"
shrink = "0s"

[[entries]]
name = "registry"
run = "registry"
budget = "1m"
scenario = { seed = 1, compat = "original" }
"""


def fill_store(folder: Path) -> str:
    """Make ``store`` in `folder`, and return the path of its last night in it."""
    (folder / "plan.toml").write_text(PLAN)
    command = [*REPRISE, "nightly", "plan.toml", "--store", "real", "--json", "--quiet"]
    done = subprocess.run(command, cwd=folder, capture_output=True, check=False)
    results = json.loads(done.stdout)
    cause = results["causes"][0]
    nights = [f"{date(2026, 1, 1) + timedelta(day):%Y%m%d}T011500Z" for day in range(NIGHTS)]
    cause["nights"] = dict.fromkeys(nights[-30:], "seen")
    results["causes"] = [
        {**cause, "id": str(number), "signature": f"{cause['signature']} ({number})"}
        for number in range(CAUSES)
    ]
    text = json.dumps(results, indent=2)
    for night in nights:
        path = folder / "store" / "nights" / "year" / night
        path.mkdir(parents=True)
        (path / "results.json").write_text(text)
        for number in range(CAUSES):
            run = folder / "store" / "registry" / f"{night}-{number}"
            run.mkdir(parents=True)
            for name in ("scenario.toml", "results.json", "report.html"):
                (run / name).hardlink_to(folder / "real" / cause["run"] / name)
    return f"nights/year/{nights[-1]}"


def slowest_page_s(folder: Path, night: str) -> float:
    """Start ``serve``, and print the time of the first request for each page."""
    times_s = []
    began_s = time.monotonic()
    command = [*REPRISE, "serve", "--port", "0"]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout is not None
            [address] = re.findall(r"http://\S+", server.stdout.readline())
            print(f"{time.monotonic() - began_s:6.2f} s  until it serves")
            for page in ("/", "/causes/year", "/?q=halted", f"/folder/{night}"):
                began_s = time.monotonic()
                size = len(build_opener(ProxyHandler({})).open(address + page).read())
                times_s.append(time.monotonic() - began_s)
                print(f"{times_s[-1]:6.2f} s  {page} ({size:,} bytes)")
        finally:
            server.terminate()
    return max(times_s)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        slowest_s = slowest_page_s(Path(temporary), fill_store(Path(temporary)))
    print(
        f"{NIGHTS} nights, {CAUSES} causes, {NIGHTS * CAUSES:,} runs; load {os.getloadavg()[0]:.1f}"
    )
    sys.exit(slowest_s > 1)
