"""The endpoints for events, and for the platform's own programs. The REST API is in `service.rest`."""
