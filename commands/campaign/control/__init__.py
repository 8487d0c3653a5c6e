"""The control container: the work behind ``reprise control``.

Outside, where only Docker's client is assumed, and not Linux:

============  ==========================================================
`launch`      starts the container, and passes on Ctrl-C
`caller`      who asks: a shell, or the service of docker-compose.yml
`request`     what the container gets: folders, variables, options; pure
`image`       builds its image
`own_files`   Reprise's files and dependencies, from checkout or package
============  ==========================================================

Inside:

============  ==========================================================
`supervisor`  the first process: runs the command, and cleans up
`ownership`   gives the files that the command wrote to the user
============  ==========================================================
"""
