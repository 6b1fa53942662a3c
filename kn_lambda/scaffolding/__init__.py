"""Writes new projects, for functions and for environments."""
