"""How much later does a run in the world local begin if its program is in an image?

Times the command until the first operation is in its history, for one Redis from a TOML file and
from a compose file in turn. A first round fills the caches and does not count.
"""

from __future__ import annotations

import json
import subprocess
import tempfile
import time
from pathlib import Path
from statistics import median

ROOT = Path(__file__).resolve().parents[1]
ROUNDS = 5
COMMAND = ["redis-server", "--protected-mode", "no"]
SERVICE = {"image": "reprise-example-redis", "command": COMMAND, "x-reprise": {"protocol": "redis"}}
FILES = {
    "plain.toml": f'[system]\nprotocol = "redis"\ncommand = {json.dumps(COMMAND)}\n',
    "compose.yaml": json.dumps({"services": {"db": SERVICE}}),
}


def seconds_to_begin(system: Path) -> float:
    """Run the system, and return when its load began."""
    store = Path(tempfile.mkdtemp(dir=system.parent))
    words = ["run", "register", "--system", str(system), "--nemesis", "none", "--time-limit", "1"]
    began_s = time.monotonic()
    with subprocess.Popen([ROOT / "reprise", *words, "--quiet", "--store", store]) as run:
        while not any(file.stat().st_size for file in store.glob("*/*/history.jsonl")):
            if run.poll() is not None:
                raise SystemExit(f"{system.name} has not run")
            time.sleep(0.02)
        return time.monotonic() - began_s


def main() -> None:
    """Print the median and the range for each file."""
    subprocess.run([ROOT / "examples/compose/base-images.sh"], check=True)
    with tempfile.TemporaryDirectory() as folder:
        for name, text in FILES.items():
            Path(folder, name).write_text(text, encoding="utf-8")
        rounds = [
            [seconds_to_begin(Path(folder, name)) for name in FILES] for _ in range(ROUNDS + 1)
        ]
    for name, *times_s in zip(FILES, *rounds[1:], strict=True):
        print(f"{name}: {median(times_s):.1f} s ({min(times_s):.1f} to {max(times_s):.1f})")


if __name__ == "__main__":
    main()
