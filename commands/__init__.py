"""The command line, and the work behind its commands."""

import cluster  # noqa: F401 - finds modules that moved
