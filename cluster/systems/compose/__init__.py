"""Turns a Docker Compose file into a system under test, see docs/compose.md.

==============  ============================================================================
`deployment`    what a file means: a container for each node, with its image, mounts and names
`engine`        asks Compose to resolve a file, and Docker for images
`versions`      evens out the answers of different versions of Compose
`recipes`       the options and the Dockerfile of a build
`host_files`    the user's files that are built or mounted
`dockerignore`  which of them Docker is not sent
`keys`          which keys of a file are honoured, passed over or refused
`reader`        makes the deployment of a resolved file
`addresses`     its fixed addresses; `shared_networks` has the faults of sidecars
`overlaps`      its mounts that are parts of each other
`surroundings`  what it takes from the shell and from files of variables
`privacy`       which of these values a run stores, and which it masks
`used_files`    which files a run keeps, and which only as hashes
`loading`       does all that once for each file
`record`        what a stored run remembers of it
`settings`      the keys of ``x-reprise``, and which nodes are one service
`antithesis`    its test commands for Antithesis
`composed`      makes the `System` of a deployment
==============  ============================================================================
"""
