"""The current time in the form that names the folder of a run."""

from __future__ import annotations

from datetime import UTC, datetime


def start_time_now() -> str:
    """Return the current UTC time to the millisecond: ``20261129T220159.897Z``."""
    return datetime.now(UTC).strftime("%Y%m%dT%H%M%S.%f")[:-3] + "Z"
