"""Changes functions, and follows each change to its outcome."""
