"""Warm caches as a side effect of the import. Only the process from which a search forks its runs
in real time imports this module, so each run inherits the filled caches.

Together these would add a quarter to the processor time of a crash state.
"""

from importlib import import_module

from reprise.cluster.worlds.linux.machine_speed import processor_slowness
from reprise.harness.code_version import environment

import_module("numpy.ma")
environment()
processor_slowness()
