"""Turns a function's files into a build context: archives, languages, dependencies, Dockerfiles.

Imports `model`. Does no I/O.
"""
