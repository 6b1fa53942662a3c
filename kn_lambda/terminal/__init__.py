"""Reads the command line and the user's input, and prints results and messages."""
