"""What each seed of a search runs. Pure."""
