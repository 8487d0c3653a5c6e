"""What the story of an element costs with long logs, and how large its page becomes.

    python benchmarks/story_cost.py

A worker's log has 25, 50 and 100 MB, all written between the request and the read that lacks the
element. One line in a hundred names the element.
"""

import tempfile
import time
from pathlib import Path

from reprise.cluster.worlds.log_times import LOG, TIMES, LogMarks
from reprise.harness.history.operation import Operation
from reprise.harness.run_result import RunResult
from reprise.reports.findings import cards
from reprise.reports.node_log import NodeLog
from reprise.reports.page import ReportData, render

ELEMENT = 200_034
HISTORY = [
    Operation(index=0, time_ns=0, process=0, type="invoke", f="add", value=ELEMENT),
    Operation(index=1, time_ns=1, process=0, type="ok", f="add", value=ELEMENT, node="n1"),
    Operation(index=2, time_ns=10**12, process=0, type="invoke", f="read"),
    Operation(index=3, time_ns=10**12, process=0, type="ok", f="read", value=[], node="n1"),
]
FOUND = {"checker": "set", "what": "an element is lost", "element": ELEMENT, "operations": [1, 3]}


def run_with_log(folder: Path, megabytes: int) -> ReportData:
    """Write the log into `folder`, and return a failed run that has it."""
    line = b"12:00:00 INFO the worker has polled its queue and has seen the element %d\n"
    part = b"".join(line % (200_000 + number) for number in range(100))
    marks = LogMarks()
    with (folder / LOG).open("wb") as file:
        while (size := file.tell()) < megabytes * 10**6:
            marks.add(size, 1000 * size)
            file.write(part)
    (folder / TIMES).write_bytes(marks.encoded(size, 0))
    verdict = {"valid": False, "evidence": [FOUND]}
    results = RunResult.from_json({**verdict, "system": "shop", "checkers": {"set": verdict}})
    return ReportData(
        results=results, history=HISTORY, logs=[*filter(None, [NodeLog.read(folder)])]
    )


def main() -> None:
    """Print one line for each size."""
    for megabytes in (25, 50, 100):
        with tempfile.TemporaryDirectory() as folder:
            data = run_with_log(Path(folder), megabytes)
            began_s = time.process_time()
            [card] = cards([FOUND], data.context)
            story_s = time.process_time() - began_s
            page_kb = len(render(data).encode()) // 1000
        print(f"{megabytes:>3} MB: story {story_s:.2f} s, page {page_kb} kB, {card.left_out}")


if __name__ == "__main__":
    main()
