"""What tenants, stages, secrets and quotas allow a change of a function. Start with `update_policies`."""
