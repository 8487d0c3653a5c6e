"""The settings that all applications share."""

import os

DATABASE = os.environ["DATABASE"]
HAS_BUG = os.environ["BUG"] == "yes"
WORK_S = 0.03
LEASE_S = 2
TIMEOUT_S = 3
