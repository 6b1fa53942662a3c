"""Support for the data and the replicas of earlier releases, kept out of the main path."""
