"""Records what an unchanged program does to the files below one folder, and what it prints.

The program runs on real files, under ptrace. `cluster.worlds.disks.crash_images` makes the disks
that a crash could have left from the record.

===============  ===================================================================================
`tracer`         follows threads and children, and stops them at system calls
`calls`          what each system call means for the recording
`write_calls`    the arguments of the calls that write; `allocation`: the modes of fallocate
`filters`        notices output that was held back in a pipe
`accesses`       only watches which files and ports a program uses
`files`          the files below the folder, and the operations on them so far
`mappings`       writes through shared memory
`stacks`         who has made a call; `native_stacks` and `python_stacks` serve it
`source_lines`   turns a stack into files and lines
`outside`        records a program that somebody else starts; `__main__` is its process
===============  ===================================================================================
"""
