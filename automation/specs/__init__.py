"""The spec as users write it: function.yaml, its overrides, and secrets by name.

The CLI and the control plane both convert it to the settings of a deployment.
"""
