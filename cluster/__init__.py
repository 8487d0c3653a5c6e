"""What is tested (`reference`, `systems`), and the `worlds` in which its nodes run."""
