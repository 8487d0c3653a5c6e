"""Start one node of the reference cluster: ``python -m reprise.reference_node --help``.

Such nodes belong to the cluster named `CLUSTER`, and usually listen on `PORT`.
"""

from reprise.cluster.reference.node.start_node import CLUSTER, PORT, main

__all__ = ["CLUSTER", "PORT"]

if __name__ == "__main__":
    main()
