"""Skip an entry that its plan calls optional, if this machine cannot run its world.

That is asked before the entry begins, and nothing of the entry is built or started for it. So no
failure of an image, a program or a run is ever excused.

The open bugs of a skipped entry stay open, and still count.
"""

from __future__ import annotations

import os

from msgspec.structs import replace

from reprise.cluster.worlds.errors import WorldFailed, WorldUnavailable
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.commands.campaign.run.real_worlds import (
    REAL_WORLDS,
    Say,
    ignore,
    image_builder,
    reach_from_environment,
)
from reprise.commands.campaign.run.world_errors import BEFORE_REMEDY, remedies_for
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.harness.errors import HarnessError
from reprise.harness.records.night_plan import PlanEntry
from reprise.harness.records.night_progress import EntryOutcome
from reprise.harness.scenario import Scenario


def skipped(step: PlanEntry) -> EntryOutcome | None:
    """Return the outcome of an entry that is skipped; None if it must run."""
    if not step.is_optional:
        return None
    [scenario] = step.scenarios
    try:
        _require_world(scenario)
    except WorldUnavailable as missing:
        message = f"it is optional, and the world {scenario.world} cannot run here: {missing}"
        message = BEFORE_REMEDY.join(filter(None, (message, remedies_for(missing))))
        return EntryOutcome(state="skipped", wall_s=0.0, words=message)
    except (WorldFailed, HarnessError, OSError):
        return None  # the entry meets it again, and reports it
    return None


def _require_world(scenario: Scenario) -> None:
    if scenario.world != "ssh":
        needs = replace(subject_of(scenario.system).needs(scenario, ignore), image=_require_docker)
        REAL_WORLDS[scenario.world].prepare(needs, SshAccess(), ignore)
    elif not reach_from_environment(os.environ).hosts:
        raise WorldUnavailable("REPRISE_HOSTS names no hosts")


def _require_docker(_say: Say) -> None:
    with image_builder():
        pass
