"""Run a test, record its history, check it, and store the result."""

import cluster  # noqa: F401 - finds modules that moved
