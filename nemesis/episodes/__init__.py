"""Episodes: short scripts of faults and waits, such as "cut off the leader, wait for a new one,
heal". Each lasts until its faults have had their effect (docs/faults.md).

`steps` defines the language of these scripts, `schedule` draws random ones, and `runner` is the
nemesis that executes them: `faults` changes the world, `waits` watches clients and leaders, and
`crash_points` learns where a program can be crashed. `program_schedule` adds episodes for programs
that are seen only from outside, and `nemesis.reference` those for the reference cluster.
`listed_faults` has the episodes that a search works through one by one, with those of
`late_requests` and `lasting_faults`.
"""
