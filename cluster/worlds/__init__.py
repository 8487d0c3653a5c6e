"""Where nodes run, and how faults are injected. `world` has the interface of all worlds.

ARCHITECTURE.md lists the folders, of which each imports only those below it.
"""
