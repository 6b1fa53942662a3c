"""Reads the live cluster and the stack's recorded state, to reject an update before it does harm."""
