"""Turns manifests into Pulumi resources, or into the plain declarations of a function's stack."""
