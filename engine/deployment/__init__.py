"""Turns registered resources into ordered steps, and records the results in the state.

This package imports `storage`, `state` and the packages below them.
"""
