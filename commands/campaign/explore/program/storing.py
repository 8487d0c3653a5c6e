"""Run ``reprise explore --run``, which checks every crash state of a program, in a new folder of
the store, and write its results and its HTML page there.
"""

from __future__ import annotations

from pathlib import Path

import msgspec

from reprise.cluster.atomic_files import sync_tree, write_atomically
from reprise.cluster.worlds.masked_folder import masking
from reprise.commands.campaign.explore.program.exploration import ExplorationRequest, Explorer
from reprise.commands.campaign.explore.program.step_secrets import secrets_of_steps
from reprise.commands.campaign.run.progress import ShowProgress
from reprise.commands.campaign.run.store_check import check_store
from reprise.commands.campaign.run.timestamps import start_time_now
from reprise.harness.records.crash_causes import UNDAMAGED, Exploration
from reprise.harness.store import Store, folder_name

_WRITTEN_BY_STEPS = (
    *("cause-*/data", "cause-*/beside", "cause-*/output"),
    *(f"cause-*/{UNDAMAGED}", "scratch"),
)


def explore_and_store(
    request: ExplorationRequest, store: Path, progress: ShowProgress
) -> Exploration:
    """Explore, and store the result with its page."""
    check_store(store)
    folder = Store(store).new_folder(folder_name(f"explore-{request.name}"), start_time_now())
    explorer = Explorer(request, folder)
    with (
        masking(folder, secrets_of_steps(request.steps), _WRITTEN_BY_STEPS) as secrets,
        explorer.workers,
        progress("crash states", 0) as bar,
    ):
        exploration = explorer.explore(bar.at, secrets)
        # Imported this late, because every module makes each fork of a check slower.
        from reprise.reports.crash_page import render_crash_page  # noqa: PLC0415

        exploration.report = str(folder / "report.html")
        results = msgspec.json.format(msgspec.json.encode(exploration))
        sync_tree(folder)
        write_atomically(folder / "results.json", results + b"\n")
        write_atomically(Path(exploration.report), render_crash_page(exploration).encode())
    return exploration
