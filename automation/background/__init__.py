"""Background tasks: drift detection, image scans, log collection and environment checks."""
