"""Stores stack checkpoints, history and locks in a folder or bucket, in Pulumi's layout."""
