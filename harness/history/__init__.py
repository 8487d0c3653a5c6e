"""Histories: operations, their columns and schema, and the file that keeps them."""
