"""Finds the control plane, the token, the tenant and the stage that apply."""
