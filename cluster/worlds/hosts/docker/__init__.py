"""Containers as hosts: the daemon, images, networks, and the removal of what runs have left."""
