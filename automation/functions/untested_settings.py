"""Keeps settings that wait for a replay test out of the function's own configuration.

Later events build on the function's configuration. Settings that have not passed their replay test are
therefore recorded with the test's candidate only, and are discarded with it.
"""

from dataclasses import replace

from automation.events.configuration import Configuration
from automation.functions import access
from automation.functions.state import FunctionState


def without_candidate_settings(state: FunctionState, before: Configuration | None = None) -> FunctionState:
    """Return the state without the settings of the candidate that waits for its replay test.

    `before` is the configuration from before the event. A build in progress keeps it.
    """
    assert state.trial is not None
    assert state.deployment is not None
    running, candidate = state.deployment, state.trial.candidate
    is_building = state.build is not None and state.build.is_live
    configuration = before if before and is_building else running.configuration
    if access.is_withdrawn(state):  # withdrawn access is never restored implicitly
        configuration = replace(configuration, public=None)
    handler = state.handler if candidate.handler == running.handler else None
    return replace(state, configuration=configuration, handler=handler)
