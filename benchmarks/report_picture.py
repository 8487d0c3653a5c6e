"""Make docs/report.png, verdict and timeline from the report of the README's failing run. It needs
Chromium.

python benchmarks/report_picture.py
"""

from __future__ import annotations

import shutil
import sys
import tempfile
from pathlib import Path

from PIL import Image

ROOT = Path(__file__).parents[1]
sys.path[:0] = [str(ROOT), str(ROOT / "tests" / "support")]

from browser import Browser  # noqa: E402

from commands.cli import main  # noqa: E402

WIDTH = 1200
EDGES = """[
    document.getElementById('word').closest('section').firstElementChild,
    document.querySelector('canvas[aria-label="Faults"]').closest('section'),
    document.querySelector('canvas[aria-label="Replicas"]'),
].map(one => one.getBoundingClientRect()).map(box => [box.top, box.bottom].map(Math.round))"""


def make_picture(folder: Path) -> None:
    """Run the example in `folder`, and save its page with few colours, which keeps the
    file small.
    """
    main(["run", "registry", "--compat", "original", "--seed", "1", "--store", str(folder)])
    # Outside the store, the page does not put the temporary folder into its commands.
    report = Path(shutil.copy(folder / "latest" / "report.html", folder))
    with Browser(shutil.which("chromium") or sys.exit("install chromium")) as browser:
        page = browser.page(report, width=WIDTH)
        page.evaluate("REPRISE.view.focus(JSON.parse(data.textContent).findings[0].at_us)")
        page.settle()
        verdict, run, replicas = page.evaluate(EDGES)
        page.screenshot(folder / "page.png")
    whole = Image.open(folder / "page.png").convert("RGB")
    head = whole.crop((0, verdict[0] - 16, WIDTH, verdict[1]))
    picture = whole.crop((0, run[0] - 16 - head.height, WIDTH, replicas[1] + 8))
    picture.paste(head)
    few_colours = picture.quantize(256, Image.Quantize.MAXCOVERAGE, kmeans=5)
    few_colours.save(ROOT / "docs" / "report.png", optimize=True)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        make_picture(Path(temporary))
