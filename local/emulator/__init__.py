"""The local platform: emulates an environment's cloud services on loopback, in one process tree.

`platform` combines an API server, a node, Knative Serving and Eventing, object storage, an image store and a
builder. From this project it imports only the implementations of standards in `automation.events`: cron,
event filters and media types.
"""
