"""The version of the release."""

VERSION = "0.5.0"
"""The only definition of the version number."""
