"""Runs of functions as Kubernetes Jobs: `job_runs` starts them, and `job_results` follows them."""
