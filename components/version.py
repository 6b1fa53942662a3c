"""The version of the release."""

VERSION = "0.6.0"
"""The only definition of the version number."""

DEFAULTS_VARIABLE = "RELEASE_DEFAULTS"
"""Tells the platform's programs which release the stack key `defaults` selects."""
