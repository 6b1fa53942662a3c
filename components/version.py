"""The version of the release."""

VERSION = "0.6.0"
"""The only definition of the version number."""
