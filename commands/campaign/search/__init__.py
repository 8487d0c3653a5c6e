"""Search many seeds of one scenario in parallel, and measure what the runs covered."""
