"""Sends requests to the control plane and to the Kubernetes API."""
