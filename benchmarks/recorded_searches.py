"""Searches for benchmarks that take long: each result is kept, so a benchmark can be resumed."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from collections.abc import Sequence
from hashlib import sha256
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
_VERDICTS = (0, 1, 2)
_INTERRUPTED = 130


def recorded_search(
    folder: Path, words: Sequence[object], reprise: Path = ROOT / "reprise", verb: str = "search"
) -> dict[str, Any]:
    """Return the JSON of ``reprise VERB`` with these words, and its seconds as ``took_s``.

    If `folder` has the result of the same command, the search is not made again. So delete the
    folder after a change of the code. A search without a verdict has only an ``error``.
    """
    command = [str(reprise), verb, *map(str, words), "--json", "--quiet"]
    file = folder / f"search-{sha256(repr(command).encode()).hexdigest()[:12]}.json"
    if not file.exists():
        folder.mkdir(parents=True, exist_ok=True)
        began_s = time.monotonic()
        done = subprocess.run(
            [*command, "--store", str(folder)], capture_output=True, text=True, check=False
        )
        if done.returncode == _INTERRUPTED:
            sys.exit("interrupted; the same command goes on from here")
        if done.returncode in _VERDICTS:
            result = json.loads(done.stdout.splitlines()[-1])
        else:
            result = {"valid": None, "error": done.stderr.strip()}
        result["took_s"] = time.monotonic() - began_s
        unfinished = file.with_suffix(".new")
        unfinished.write_text(json.dumps(result))
        unfinished.replace(file)
    return dict(json.loads(file.read_text()))
