"""`make bench-tenants`: a quiet tenant beside one that abuses every limit."""
