"""Functions in Kubernetes Jobs: `job_runs` starts runs, `job_results` follows them, and replay tests."""
