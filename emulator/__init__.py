"""The local platform: emulates the cloud services of an environment on loopback, in one process tree.

`platform` combines an API server, a node, Knative Serving and Eventing, object storage, an image store
and a builder. Of this project it imports only what `automation.events` knows of standards: cron, filters
and media types of events.
"""
