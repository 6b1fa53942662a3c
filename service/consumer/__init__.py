"""The consumer's server. It delivers events from RabbitMQ in installations without Knative Eventing."""
