"""Run a test, record its history, check it, and store the result."""
