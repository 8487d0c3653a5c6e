"""The reference cluster in simulation: pure nodes, called from one heap of events."""
