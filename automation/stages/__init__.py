"""Stages of a tenant: listing and deleting them. `quotas.stage_expiries` records when they expire."""
