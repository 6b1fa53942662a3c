"""Wordings that earlier releases stored in records, and that must still be recognized."""

from typing import Final

LEGACY_NOT_RUN_PREFIX: Final = "the trial could not be made: "
"""Version 0.2.0's wording of `error_texts.NOT_RUN_PREFIX`, in its records and responses."""
