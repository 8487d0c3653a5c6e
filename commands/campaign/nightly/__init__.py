"""Nightly runs: a plan of searches, runs and explorations, each with a time budget.

Begin with `night`, which has their course. `entry` is what one entry does in its own process, and
`causes` what happens before and after that. `bisecting` comes after all entries.
"""
