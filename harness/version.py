"""The version of Reprise.

The module imports nothing, so that reading the version costs nothing. pyproject.toml has the same
one (tests/test_tidy.py).
"""

VERSION = "0.4.0"

FORMAT = 2
"""The format of all that is stored. Raise it when a stored file changes in a way that a default
cannot make up for, and add the step to `harness.migration`.
"""
