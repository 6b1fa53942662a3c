"""Builds: build contexts, the build queue, build history and build logs."""
