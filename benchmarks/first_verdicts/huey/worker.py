"""The queue that huey's consumer loads."""

import os

from billing import create

huey, _ = create(os.environ["REDIS_HOST"])
