"""The embedded engine for function stacks, which diffs declared objects and applies them.

`stacks` locks a stack and runs an update: it compares the recorded state with the declared one, and calls the
API server through `objects`. The state is in Pulumi's format, so `pulumi` and `python -m engine` can read and
update it. `records` reads a function's state from its stack.
"""
