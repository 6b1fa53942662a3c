"""The size limits of the platform. automation/events/size_limits.py defines and explains them."""

MAX_EVENT_BYTES = 10 * 1024 * 1024 + 64 * 1024
"""An event that a function publishes."""
MAX_RESULT_BYTES = 8176 * 1024
"""A handler's result for an event."""
MAX_DELIVERY_BYTES = MAX_EVENT_BYTES + 16 * 1024
"""A request's body, also after decompression."""
MAX_HEADER_BYTES = 256 * 1024
"""The request line and headers together. Trailers have the same limit."""
