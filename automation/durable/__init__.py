"""Durable functions, whose completed steps are recorded so that a run can resume after a wait or crash.

Functions use AWS's durable execution SDKs, unchanged. `operations` and `run_state` fold the SDK's checkpoints
into a run's state. `journal` stores them. `orchestrator` invokes a function repeatedly until its run ends.
It uses `run_cache`, `run_timers`, `timer_scanner`, `invocation_slots` and `leases`. `runs` serves queries
about runs.
"""
