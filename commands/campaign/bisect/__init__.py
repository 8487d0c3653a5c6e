"""Find the commit that brought a cause."""
