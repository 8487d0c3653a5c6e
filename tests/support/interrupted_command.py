"""``interrupted_command.py MOMENT DELAY_S NOTE WORDS...`` runs a command and presses Ctrl-C.

The signal goes to the process group, as from a terminal, so long after the first MOMENT of the
run, and at the latest when the checkers begin. The file NOTE gets its `time.monotonic`.
"""

import os
import signal
import sys
import threading
import time
from pathlib import Path

from reprise.cluster.worlds.reference.processes.world import ProcessWorld
from reprise.cluster.worlds.reference.simulator.world import SimWorld
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.commands.campaign.run import stages
from reprise.commands.cli.__main__ import main
from reprise.harness.runner.workers import RunWorkers, _NemesisHandler

moment, delay_s, note, *words = sys.argv[1:]
pressed = threading.Lock()


def press() -> None:
    if pressed.acquire(blocking=False):
        Path(note).write_text(str(time.monotonic()))
        os.killpg(0, signal.SIGINT)


timer = threading.Timer(float(delay_s), press)
timer.daemon = True


def reach(*moments: str) -> None:
    if moment in moments and timer.ident is None:
        timer.start()


def watch(owner: type, name: str, begins: str) -> None:
    method = getattr(owner, name)

    def watched(*given):
        reach(begins)
        return method(*given)

    setattr(owner, name, watched)


def hear(stage: stages.RunStage) -> None:
    if stage.name == stages.START:
        reach("start-up")
    elif stage.name == stages.CHECKERS:
        press()
    elif "simulated" in stage.note:  # the world of a simulated system is in another process
        reach(*(("load", "faults") if stage.name == stages.LOAD else ("clean-up",)))


watch(RunWorkers, "start", "load")
watch(_NemesisHandler, "invoke", "faults")
for world in (ProcessWorld, SystemWorld, SimWorld):
    watch(world, "down", "clean-up")
sys.argv[1:] = words
with stages.listening(hear):
    reach("preparation")
    sys.exit(main())
