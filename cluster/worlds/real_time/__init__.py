"""What all runs in real time share: the event loop, its clock, Ctrl-C and the times of logs."""
