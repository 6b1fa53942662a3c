"""Corrects function states that earlier releases recorded.

The state machine calls this module, so it cannot be in `automation.compat`. Old wordings of stored messages
are in `compat_texts` and `compat_plan_lines`, which the state's own types import.
"""

from automation.functions.state import FunctionState
from automation.functions.untested_settings import without_candidate_settings


def remove_untested_settings(state: FunctionState) -> FunctionState:
    """Return the state without the untested settings that version 0.2.0 recorded as the function's own."""
    replay_test, running = state.trial, state.deployment
    if (
        replay_test is None
        or running is None
        or replay_test.revision
        or (state.build and state.build.is_live)
    ):
        return state
    has_untested_settings = (
        state.configuration == replay_test.candidate.configuration != running.configuration
    )
    return without_candidate_settings(state) if has_untested_settings and replay_test.is_open else state
