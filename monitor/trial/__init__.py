"""The programs that run in a replay test's pod (see `components/manifests/replay_test.py`).

`guard` waits until the pod has no network access, and `loader` receives the data of large events. `caller`
replays recorded invocations against two instances of the old code and one of the new code. `comparison`
evaluates each invocation, using what `variation` has learned about the old code's nondeterminism.
"""
