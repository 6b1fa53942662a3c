"""A block a second to many tenants' parsers, from `Client.publish` to the signed callback."""
