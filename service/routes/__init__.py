"""Builds routes from endpoints, and enforces the policies in `service.route_policy`."""
