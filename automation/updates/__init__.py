"""Turns an event that changes a function into an update of its stack. Start with `event_processor`."""
