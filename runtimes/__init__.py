"""The runtime wrappers that serve a handler as a function, one folder per language.

They have no dependencies. They are build inputs: `automation` copies them into build contexts, and nothing
imports them.
"""
