"""The worker that streaQ's command loads."""

import os

from billing import create

worker, _ = create(os.environ["REDIS_HOST"])
