"""Reads text files from any editor in one consistent way, for all packages."""

from .encoding import UnreadableText, decode, read

__all__ = ["UnreadableText", "decode", "read"]
