"""Stacks in a folder or a bucket, as Pulumi lays them out: checkpoints, history and locks."""
