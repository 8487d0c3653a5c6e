"""The warnings that are written to a node's log when its command, or that of a hook, has ended and
left processes running in the background.

`cluster.worlds.hosts.namespaces.first` loads this file without packages.
"""

LEFT_RUNNING = "reprise: the command ended and left processes running, which are killed now"
"""The line at the end of the log of a program that went to the background."""
HOOK_LEFT_RUNNING = (
    "reprise: a hook left a job in the background, which is killed now; "
    "start a job that must stay from the node's command"
)
"""The same for the command of a hook, which writes to the same log."""
