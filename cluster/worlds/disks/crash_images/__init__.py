"""Builds the disks that a crash could have left at any moment of a *recording*, the list of a
program's file operations. The files of one such disk are an *image*.

What is durable is decided by the rules of the mounted disk (`cluster.worlds.disks.mounted`).

===============  ===================================================================================
`content`        pure: the bytes of a file, in pages that copies share
`old_bytes`      pure: those that it had when the recording began, which are not in memory
`old_files`      pure: the files that the recording never touches, which all images share
`replayed_disk`  pure: the disk after the first n operations, with what is not durable
`losses`         pure: what else is lost with an operation, and the image that is left
`crash_states`   pure: the states of a recording, in the order in which they are tried
`after_kill`     pure: joins a second run to the one that was killed before it
`image_files`    writes an image to a folder, reads one, and compares the two
`reused_folder`  writes one image after another to the same folder, and only what differs
===============  ===================================================================================
"""
