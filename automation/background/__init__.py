"""Background tasks: reconciliation, drift, restoration, cleanup, scans, log collection and other checks."""
