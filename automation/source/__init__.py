"""Turns a function's files into a build context: archives, languages, dependencies, Dockerfiles.

It does no I/O.
"""
