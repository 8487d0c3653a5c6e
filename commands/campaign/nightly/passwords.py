"""Stored scenarios have names of environment variables in place of passwords. Set these variables
from the options of a nightly plan's entry, so that child processes can repeat its stored runs.
"""

import os

from reprise.cluster.masking.written import variables_for
from reprise.harness.records.night_plan import PlanEntry


def supply_passwords(step: PlanEntry) -> None:
    """Set the variables that fill the stand-ins in the stored scenarios of `step`."""
    for scenario in step.scenarios:
        os.environ.update(variables_for(scenario.options))
