"""Checkers of durability: acknowledged operations, disk images, and the ledgers of disks."""
