"""The parts of reports that need the log entries of the reference cluster."""
