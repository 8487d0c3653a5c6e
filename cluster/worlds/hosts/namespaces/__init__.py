"""A private network of hosts on this machine, for nodes that run any program.

===============  ===================================================================================
`hosts`          `IsolatedHosts`: the hosts of one run, and their network
`program_host`   one host, its disk, its program, and their faults, wherever the program runs
`host`           `IsolatedHost`: such a host in namespaces
`image_host`     `ImageHost`: one whose programs are those of a container image
`namespaces`     network namespaces, and the bridge between them
`message_gate`   crash points at the messages of a program; `packets` reads and rewrites them
`process`        a program on a host: start, signals, exit code
`orders`         what a program is started with: user, environment, files
`first`          the first process of each program's PID namespace (a script, run by `process`)
`program_clock`  wrong wall clocks of all processes of a program
`wall_clock`     the same for one process: its copy of the vDSO is changed
`unprivileged`   the same without root, in a user namespace
===============  ===================================================================================

Nothing here knows databases or clusters. Namespaces have no names, so the kernel removes them with
everything in them when the harness exits, also after ``kill -9``.
"""
