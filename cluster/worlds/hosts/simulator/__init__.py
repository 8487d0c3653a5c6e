"""Unmodified Linux programs in deterministic simulation: the world `sim` of systems.

A supervisor traces all programs of a run, its *guests*. One thread runs at a time. A call that
would wait is parked, the next thread is drawn from the seed, and the clock jumps when all threads
wait. The first guest is the *runner*, which has the clients and gives orders (`hosts`).

Beside those in docs/simulation.md, these differences from Linux remain:

* The real machine shows in the status and the page cache of installed files, in /proc/self/maps,
  in the inodes of a listing of /proc, in the port of a second netlink socket that was never bound,
  and in a `pread` of /dev/urandom at an offset other than 0.
* Unix sockets of the real machine and leases are refused. Urgent data, a shared port of UDP and
  `RLIMIT_FSIZE` are ignored.
* The timestamp of a datagram tells when it was read. Network devices count no packets.
* An `accept` fails if another thread has closed its listener meanwhile.
* Acknowledgements of TCP are never lost, and a lost reset is sent again.
* If the kernel has neither ``dummy`` nor ``ifb`` devices, a node's address is on ``lo``.
* A loop that counts in a register, or makes calls that take no time, is not seen to spin.
* A power loss can fall between a write with O_SYNC and its sync, but a kill cannot.

===============  ===================================================================================
`simulator`      outside: starts simulations and returns what they left
`server`         makes the namespaces of each simulation, and forks its supervisor and its runner
`supervisor`     puts the parts together, and carries out the orders of the runner
`hosts`          in the runner: `SystemHosts` that give these orders
`system_calls`   pure: the table of system calls, and the filter that stops guests at them
`clocks`         pure: the clocks of a node
`scheduler`      pure: which thread runs next, and when timers fire
`links`          pure: how long packets travel, and the faults of links
`holds`          pure: which connections are held, so that their bytes arrive late
`guests`         nodes, processes and threads; their registers, memory and descriptors
`tracer`         runs one thread to its next stop; forks, executions and exits
`programs`       starts programs; `image_roots` has the containers of a compose file
`clock_page`     the code by which guests read the clock; instructions that would read the real one
`random_device`  replaces the function of C++ that would read real randomness
`spins`          preempts a thread that waits in a loop; `cycles` recognises such loops
`waits`          sleeps and polls; `futexes`, `children_and_locks` and `fifos` have the other waits
`signals`        sends signals; `pending_signals` says which thread gets one; `timers` has timers
`streams`        reads and writes
`sockets`        the system calls of sockets; `network` carries the bytes of each `connection_end`
`kernel_messages` takes real times out of what netlink and datagrams tell
`file_calls`     the system calls of open files; `path_calls` has those of paths, `disk` a disk
`asynchronous_io` requests that are submitted, and wait for the disk in place of their thread
`bytecode`       keeps what Python compiles from installed files
`closes`         which files a node has closed
`moments`        faults that fire right after a system call; `world` has their side in the runner
`fixed_world`    what guests see of folders and devices; `proc_files` and `socket_table`: /proc
`moved_folders`  shows folders where they were in the run that is replayed
`machine_calls`  clocks, randomness and the kernel's name; see also `cpu_clocks` and `file_status`
`status_shortcuts` lets guests look at installed files without a stop
`refusals`       what guests ask for and do not get; `socket_kinds` says which sockets they get
`departures`     pure: says what was refused or ignored
`call_log`       the system calls of a run as text, and the first that differs between two runs
`recording`      messages, disk calls and the times of logs, for the page of a stored run
`assertion_files` what guests write to their files of assertions
`prepared`       the files that the commands of `prepare` leave, made once for many seeds
`processor_time` where the processor time goes
`debugging`      leaves a node stopped for a debugger; `python_prompt` opens pdb in it
`printed_event`  stops a replay where a node prints an event of Raft
===============  ===================================================================================
"""
