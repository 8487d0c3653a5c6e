"""Other machines as hosts: an agent on each runs the node and makes its faults."""
