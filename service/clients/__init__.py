"""The control plane's clients of the dead-letter service."""
