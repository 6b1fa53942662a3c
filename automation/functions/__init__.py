"""A function's recorded state, and how events change it. This package performs no I/O.

`state_machine.decide` takes a state, an input and the current time. It returns the next state and the
commands that lead to it.
"""
