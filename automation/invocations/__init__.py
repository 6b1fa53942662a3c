"""Function invocations by events, schedules, custom events and Jobs, and their statistics."""
