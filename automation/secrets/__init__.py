"""The secrets of functions: their values, their owners, and the record of a change."""
