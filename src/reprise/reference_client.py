"""Send a request to the reference cluster: ``python -m reprise.reference_client --help``.

A program sends a `Request` through a `NodeConnection`, as ``examples/systems/own_cluster.py`` does.
"""

import sys

from reprise.cluster.reference.client import NodeConnection
from reprise.cluster.reference.query_cli import main
from reprise.cluster.requests import Request

__all__ = ["NodeConnection", "Request"]

if __name__ == "__main__":
    sys.exit(main())
