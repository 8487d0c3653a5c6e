"""Systems whose bugs need a crash at a message."""
