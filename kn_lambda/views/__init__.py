"""Formats the control plane's documents for a terminal."""
