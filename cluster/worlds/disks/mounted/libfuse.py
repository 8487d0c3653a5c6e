"""Loads mfusepy with libfuse 3. No other module imports mfusepy. The import may raise OSError."""

import os

__all__ = ["FUSE", "fuse_get_context"]

# mfusepy chooses at its import, and prefers version 2, which GRUB installs on Debian.
os.environ["FUSE_LIBRARY_NAME"] = "fuse3"
try:
    from mfusepy import FUSE, fuse_get_context, fuse_version_major  # type: ignore[import-untyped]
except OSError as error:
    if "FUSE_LIBRARY_PATH" in os.environ:
        raise OSError("FUSE_LIBRARY_PATH names no library that can be loaded; unset it") from error
    raise OSError("libfuse 3 is missing; install the package fuse3") from error
if fuse_version_major != 3:
    raise OSError(f"FUSE_LIBRARY_PATH names libfuse {fuse_version_major}, not 3; unset it")
