"""The version of the release."""

VERSION = "0.8.0"
"""The only definition of the version number."""

PREVIOUS_VERSION = "0.7.0"
"""The oldest release whose stacks this one updates."""
