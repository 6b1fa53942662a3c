"""Kubernetes adapters, one for each interface through which the control plane uses the cluster."""
