"""Parses the sections of a function spec, which has the fields of function.yaml.

Every problem is recorded, as in `automation.events.parser`. An unknown field is a problem, because a
misspelled limit would have no effect. `automation.events.triggers` parses schedules and subscriptions.
"""
