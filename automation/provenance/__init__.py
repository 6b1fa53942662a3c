"""Provenance of revisions: the chain of event, code, Job and update, attestations and SBOMs."""
