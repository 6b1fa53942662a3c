"""Decides which files are deployed, for the CLI, the client, Pulumi and the control plane.

The client loads these modules into its user's process under another name, so their imports are relative.
"""
