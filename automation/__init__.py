"""Turns events into updates of function stacks.

Start with `event_processor`, which processes an event that changes a function. `app` holds the components of
the control plane, and `assembly` connects them to external systems. Each package is described in its
`__init__.py`. `lint-imports` enforces the import rules in pyproject.toml.
"""
