"""`make bench-storage`: what the control plane requests from S3, and what that costs."""
