"""Long proofs: tests that run on demand, with the fixtures and the support files of the suite."""

from tests.conftest import *  # noqa: F403 - pytest finds fixtures and hooks by their names here
