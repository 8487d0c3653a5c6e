"""Opens pdb inside the Python process of a simulated node, for ``replay --debug``.

The program gets no code before the stop, so the replay is exact up to there. Then the supervisor
lets the stopped thread call into its interpreter, as a callback from C would.

While the stopped thread waits for a lock, other threads run. That can happen before the first
prompt. pdb cannot open while Python starts or exits, as after an uncaught exception.

=============  =====================================================================================
`prompt`       chooses the thread, starts pdb in it, and carries its text to and from the harness
`interpreter`  where a process has the functions of CPython
`lone_thread`  runs one thread, and calls functions in it, while the simulation stands still
`in_guest`     the code that the program's own Python executes
=============  =====================================================================================
"""
