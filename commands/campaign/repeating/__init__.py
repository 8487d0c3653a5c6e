"""What `replay` and `shrink` do with a stored run of each subject; see `interface`."""
