"""Function invocations by events, schedules and custom events, and their statistics."""
