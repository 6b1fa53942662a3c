"""Presentation code of the console: charts, time formats, labels and HTML templates.

This package does no I/O. `service.console_pages` has one module per page, which handles requests and loads
data.
"""
