"""Turns events into updates of function stacks.

Start with `event_processor`, which processes an event that changes a function. `app` is the interface of the
control plane, and `assembly` constructs it. Each package is described in its `__init__.py`. `lint-imports`
enforces the import rules in pyproject.toml.
"""
