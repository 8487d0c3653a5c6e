"""The disks and files of real programs: power losses, recorded writes, crash states and damage."""
