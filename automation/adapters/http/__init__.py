"""HTTP clients for the Broker, scheduler, functions, dead-letter service and identity provider."""
