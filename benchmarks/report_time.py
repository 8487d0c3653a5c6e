"""How long does ``report RUN`` take, with and without its PNG files?

The run is a failure of the reference cluster. Each figure is the least of five tries. The exit code
is 1 if the page alone takes more than a third of the processor time.
"""

import os
import subprocess
import sys
import tempfile
import time

REPRISE = [sys.executable, "-P", "-m", "reprise.commands.cli"]
TRIES = 5


def times_s(folder: str, *arguments: str) -> tuple[float, float]:
    """Return the processor time and the wall time of a command."""
    before, began_s = os.times(), time.monotonic()
    subprocess.run([*REPRISE, *arguments], cwd=folder, stdout=subprocess.DEVNULL, check=True)
    after = os.times()
    user_s = after.children_user - before.children_user
    return user_s + after.children_system - before.children_system, time.monotonic() - began_s


if __name__ == "__main__":
    cpu_s = []
    with tempfile.TemporaryDirectory() as temporary:
        failing = [*REPRISE, "run", "--bug", "B-S1", "--seed", "1", "--quiet"]
        subprocess.run(failing, cwd=temporary, stdout=subprocess.DEVNULL, check=False)
        for command in ("report", "report --plots"):
            own_s, wall_s = min(times_s(temporary, *command.split()) for _ in range(TRIES))
            print(f"{command:<15} {own_s:.2f} s of processor time, {wall_s:.2f} s in all")
            cpu_s.append(own_s)
    print(f"the page alone: {cpu_s[0] / cpu_s[1]:.2f} of that")
    sys.exit(cpu_s[0] > cpu_s[1] / 3)
