"""The control plane's own metrics and traces."""
