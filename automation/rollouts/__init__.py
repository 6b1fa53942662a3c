"""Observes new revisions in the cluster: their readiness, their replay tests and their public addresses."""
