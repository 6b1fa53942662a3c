"""Suspends, resumes and deletes tenants. `automation.quotas.tenant_records` stores what was requested."""
