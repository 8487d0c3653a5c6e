"""The command line, and the work behind its commands."""
