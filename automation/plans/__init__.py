"""Plans: what an event would change, which approval gates it triggers, and the pending approvals."""
