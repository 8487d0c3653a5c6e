"""What works on this machine: the work behind ``reprise doctor``.

===============  =================================================================
`examination`    the table of probes; add a row for a new one
`ways_in`        probes that make a short real run
`parts`          probes of further worlds and programs
`probe_process`  runs each probe in a process of its own, and removes what it left
`probe_image`    an image made of this machine's programs, so that none is pulled
`server`         the program that the runs test, with `system` as its description
===============  =================================================================
"""
