"""The checker of the writer registry and its reference model."""
