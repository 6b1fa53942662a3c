"""Support for the data, the replicas and the function images of earlier releases, kept out of the main path.

`functions` and `function_stacks` are lower layers, so each has a `compat` module of its own.
"""
