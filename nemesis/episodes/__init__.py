"""Episodes: short sequences of faults that last until they have had their effect (docs/faults.md).

`steps` is their language, `schedule` draws them, and `runner` carries them out: `faults` changes
the world, `waits` watches clients and leaders, and `crash_points` learns where a program can be
crashed. `program_schedule` adds the openings of other people's programs, and `nemesis.reference`
what only the reference cluster has.
"""
