"""A small server in a git repository, with mistakes to commit and a plan for its nights."""

import json
import shutil
import signal
import subprocess
import sys
from pathlib import Path

PROGRAMS = Path(__file__).parent / "programs"
COMMAND = [sys.executable, "-P", "-m", "reprise.commands.cli"]
BUILD = "mkdir -p build && cc -o build/tally tally.c"
SCENARIO = """
workload = "counter"
system = "./tally.py"
world = "sim"
concurrency = 2
rate = 100.0
time_limit_s = 0.5

[options]
read_percent = 20
recovery_timeout_s = 1
failover_timeout_s = 1
final_timeout_s = 1

[[faults]]
f = "episode"
when = {{ kind = "at", time_s = 0.1 }}
value.steps = {steps}
"""
IN_CHECKPOINT = ["arm-disk n1 power before truncate log 1", "await-crash"]
TORN_WRITE = ["restore n1", "await-reads 2", "arm-disk n1 power during write log 1", "await-crash"]
REPLAYS = ("if (r.index <= applied) continue;", "if (r.index < 0) continue;")
"""A mistake: the log is applied twice after a crash in a checkpoint."""
FORGETS = ("1, f)) apply(&r);", "1, f)) apply(&r); applied = 0;")
"""Another mistake with that effect."""
REFUSES = (
    "            if (ftruncate(wal, at))",
    '            DIE("torn\\n"); if (ftruncate(wal, at))',
)
HARMLESS = [("= 5381", "= 5387"), ("SLOTS 262144", "SLOTS 131072"), ("out[32]", "out[40]")]
RARER = ("checkpoint();", "if (since > 99999) checkpoint();")


class Checkout:
    """The server with one commit, and a store beside it."""

    def __init__(self, top, steps):
        self.folder, self.store = top / "checkout", top / "store"
        self.entries = ["crash"]
        self.folder.mkdir()
        for name in ("tally.c", "tally.py"):
            shutil.copy(PROGRAMS / name, self.folder)
        (self.folder / "bugs.h").touch()
        (self.folder / ".gitignore").write_text("build\n__pycache__\n*.toml\n")
        self.set_steps(steps)
        self.git("init", "-q")
        self.commit("Begin")

    def set_steps(self, steps):
        (self.folder / "crash.toml").write_text(SCENARIO.format(steps=json.dumps(steps)))

    def git(self, *words):
        who = ["-c", "user.name=test", "-c", "user.email=test@localhost"]
        return subprocess.check_output(["git", *who, *words], cwd=self.folder, text=True).strip()

    def commit(self, subject, *edits):
        file = self.folder / "tally.c"
        for old, new in edits:
            assert old in file.read_text()
            file.write_text(file.read_text().replace(old, new))
        self.git("add", "-A")
        self.git("commit", "-q", "--allow-empty", "-m", subject)
        return self.git("rev-parse", "HEAD")

    def start_night(self, keys='bisect = "1h"', build=BUILD):
        entry = ", ".join(
            f'{{ name = "{name}", run = "crash.toml", budget = "1h" }}' for name in self.entries
        )
        plan = f'name = "n"\nbuild = "{build}"\nshrink = "0s"\n{keys}\nentries = [{entry}]\n'
        (self.folder / "plan.toml").write_text(plan)
        return subprocess.Popen(
            [*COMMAND, "nightly", "plan.toml", "--quiet", "--store", self.store],
            cwd=self.folder,
            # Tests that run in the background of a shell would pass on that Ctrl-C is ignored.
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # noqa: PLW1509
        )

    def night(self, *more, **named):
        """Return the causes of a night."""
        self.start_night(*more, **named).wait()
        return json.loads(self.page("results.json"))["causes"]

    def page(self, name):
        return (max(self.store.glob("nights/n/2*")) / name).read_text()

    def files(self):
        return {path: path.stat().st_mtime_ns for path in self.folder.rglob("*")}


def bugs(checkout):
    """Return the state and the guilty commit of each bug of the last night, by name."""
    return {
        bug["name"]: (bug["state"], bug["blame"] and bug["blame"]["subject"])
        for bug in json.loads(checkout.page("results.json"))["bugs"]
    }
