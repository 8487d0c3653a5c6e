"""Record each finished seed of a nightly run's search in a file, and read these files again, so
that the search continues after an interruption.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.decoding import prepared
from reprise.commands.campaign.judge.run_record import RunRecord
from reprise.harness.records.night_folder import whole_lines


class _FinishedSeed(msgspec.Struct, frozen=True):
    record: RunRecord = msgspec.field(name="brief")
    spent_s: float


_finished_seeds: msgspec.json.Decoder[_FinishedSeed] = msgspec.json.Decoder(prepared(_FinishedSeed))


@contextmanager
def search_progress(step: Path) -> Iterator[tuple[list[RunRecord], float, Any]]:
    """Yield the seeds that earlier processes of a search finished, the seconds they took, and a
    function that records another.

    Each process writes its own file; the files are numbered in the order of the starts.
    """
    files = sorted(step.glob("seeds-*.jsonl"))
    done = [line for file in files for line in _finished_seeds.decode_lines(whole_lines(file))]
    records = [seed.record for seed in done]
    with (step / f"seeds-{len(files):06}.jsonl").open("xb", buffering=0) as file:

        def remember(record: RunRecord, spent_s: float) -> None:
            file.write(msgspec.json.encode(_FinishedSeed(record, spent_s)) + b"\n")

        yield records, done[-1].spent_s if done else 0.0, remember
