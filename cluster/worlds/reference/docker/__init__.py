"""The reference cluster in containers, and the image of its nodes."""
