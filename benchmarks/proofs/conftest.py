"""Tests that are only in the long tier. They have the fixtures and support files of ``tests``."""

from tests.conftest import *  # noqa: F403 - pytest finds fixtures and hooks by their names here
