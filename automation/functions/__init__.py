"""A function's recorded state, and how events change it. No I/O.

`state_machine.decide(state, stimulus, now)` returns the next state and the commands that lead to it.
"""
