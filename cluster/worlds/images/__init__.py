"""Runs the programs of container images without a container engine.

A node's disk is its root folder, so a power loss reaches whatever it writes. Only installed
programs are not copied there: they are most of an image, and are mounted from the cache.

============  ==============================================================================
`cache`       the files of each image, unpacked once
`installed`   which of them are installed programs
`node_files`  fills the disk of a node, and says what is mounted into it
============  ==============================================================================

`given_files` finds a file of a container on this machine, and `command_files` its test commands.
`cluster.worlds.linux.entering` makes the disk the root folder of a process.
"""
