"""Nemeses: which faults happen, when, and to which nodes.

The worlds (`cluster.worlds`) carry the faults out. One module for each kind of fault; `package`
combines them, `catalogue` lists them by name. `reference` has what only the reference cluster can
have.
"""
