"""Imported only by the process from which real runs are forked, to fill their caches once.

Together these would add a quarter to the processor time of a crash state.
"""

from importlib import import_module

from reprise.cluster.worlds.linux.machine_speed import processor_slowness
from reprise.harness.code_version import environment

import_module("numpy.ma")
environment()
processor_slowness()
