"""Dead-letter service: stores undeliverable events in RabbitMQ, and lists, replays and purges them.

`python -m service.dead_letters` runs it as a separate process, so it works while the control plane is down or
being replaced. It does not import the code for functions and builds, and starts in a third of a second with
40 MB.
"""
