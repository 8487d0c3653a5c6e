"""Constants about the *control container*: the Docker container in which Reprise itself runs when
the machine lacks Linux, root or FUSE.

``reprise control`` sets these environment variables there, and the worlds read them to find their
files as the Docker engine sees them.
"""

STATE = "/var/cache/reprise"
"""A volume of Docker that outlasts the container. The engine sees what is mounted in it."""

VOLUME = "REPRISE_CONTROL_VOLUME"
"""The variable with the path of `STATE` on the engine's machine."""

FOLDERS = "REPRISE_CONTROL_FOLDERS"
"""The variable with the user's folders, as JSON. The engine has them at the same paths."""

NO_SHARING = "REPRISE_CONTROL_NO_SHARING"
"""The variable that says why the engine does not see the mounts in `STATE`; empty if it does."""
