"""The version of Reprise.

The module imports nothing, so that reading the version costs nothing. pyproject.toml has the same
one (tests/test_tidy.py).
"""

VERSION = "0.2.0"

FORMAT = 1
"""The format of stored runs and nights. A folder without a number has format 1."""
